package billing;

import java.time.LocalDate;
import java.util.Map;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.TasksApi;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;

/** dts calls the application: each night, once for each shard of settle.yaml. */
@RestController
class SettleController {
    record Params(LocalDate day, int shops) {}

    private static final Logger log = LoggerFactory.getLogger(SettleController.class);

    private final TasksApi tasks;
    private final JdbcTemplate database;

    SettleController(TasksApi tasks, JdbcTemplate database) {
        this.tasks = tasks;
        this.database = database;
    }

    @PostMapping("/jobs/settle")
    Map<String, Object> settle(
            @RequestHeader("Dts-Task-Id") String taskId,
            @RequestHeader("Dts-Attempt") long attempt,
            @RequestHeader("Dts-Shard-Index") int shard,
            @RequestHeader("Dts-Shard-Total") int shards,
            @RequestBody Params params) throws ApiException {
        for (int shop = shard; shop < params.shops(); shop += shards) {
            if (!isWanted(taskId, attempt)) {
                log.info("stopped {}", taskId);
                return Map.of("code", 409, "msg", "this attempt has ended");
            }
            settleOnce(params.day(), shop, taskId);
        }
        return Map.of("code", 200, "settled", countSettled(taskId));
    }

    /** A cancel or a timeout only closes the connection, and this thread goes on. So it asks dts. */
    private boolean isWanted(String taskId, long attempt) throws ApiException {
        var task = tasks.getTask(taskId).execute();
        return task.getStatus().equals("RUNNING") && task.getAttempt() == attempt && !task.getCancelRequested();
    }

    /** The primary key refuses a second settlement. Do your real work in one transaction with this insert. */
    private void settleOnce(LocalDate day, int shop, String taskId) {
        try {
            database.update("INSERT INTO settlements VALUES (?, ?, ?)", day, shop, taskId);
            log.info("settled {} of shop {}", day, shop);
        } catch (DuplicateKeyException settledBefore) {
            log.info("skipped {} of shop {}", day, shop);
        }
    }

    /** All attempts of a task have the same id, so this includes the work of the earlier ones. */
    private int countSettled(String taskId) {
        return database.queryForObject("SELECT count(*) FROM settlements WHERE task_id = ?", Integer.class, taskId);
    }
}
