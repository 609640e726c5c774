package billing;

import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.TasksApi;
import org.openapitools.client.model.Submission;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The application calls dts. */
@RestController
class ReportController {
    private final TasksApi tasks;

    ReportController(TasksApi tasks) {
        this.tasks = tasks;
    }

    @PostMapping("/reports/{day}")
    Map<String, Object> report(@PathVariable LocalDate day) throws ApiException {
        // With a requestId, a repeated request returns the same task.
        var report = new Submission().content(List.of("echo", "report of " + day)).requestId("report-" + day);
        String taskId = tasks.submitTask(report).execute().getTaskId();
        return Map.of("code", 200, "taskId", taskId);
    }
}
