import com.google.gson.Gson;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.KeeperException;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.http.MediaType;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

// An API for all steps of stage 4. Since step 4.5, the code that uses Redis is in Service.java.
// Not @SpringBootApplication: in a class without a package, it would scan all libraries for components.
@EnableAutoConfiguration
@RestController
public class Api {
    static final Gson GSON = new Gson();
    static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    static CuratorFramework zookeeper;

    public static void main(String[] args) {
        int sessionMs = (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000);
        zookeeper = CuratorFrameworkFactory.newClient(
                System.getenv("DTS_ZOOKEEPER"), sessionMs, sessionMs, new RetryOneTime(100));
        zookeeper.start();
        SpringApplication.run(Api.class, "--server.address=127.0.0.1", "--server.port=" + System.getenv("PORT"));
    }

    // Step 4.2: Spring answers 400 if the body is not a JSON object. A Map keeps unknown fields and wrong types.
    @PostMapping("/api/v1/tasks")
    ResponseEntity<String> submit(@RequestBody Map<String, Object> task) throws Exception {
        task.putIfAbsent("content", "");
        for (var field : task.entrySet()) {
            if (!isValid(field.getKey(), field.getValue())) {
                return error(422, "unknown field, or invalid value: " + field.getKey());
            }
        }
        // Step 4.6: a provider that did not answer may have stored the task. The next one recognizes it by this id.
        task.putIfAbsent("requestId", UUID.randomUUID().toString());
        return call("submit", task);
    }

    @GetMapping("/api/v1/tasks/{taskId}")
    ResponseEntity<String> read(@PathVariable String taskId) throws Exception {
        return call("read", Map.of("taskId", taskId));
    }

    static boolean isValid(String field, Object value) {
        return switch (field) {
            case "content", "requestId" -> value instanceof String text && !text.isBlank();
            case "timeout" -> value instanceof Number seconds && seconds.floatValue() > 0
                    && Float.isFinite(seconds.floatValue());
            case "retries" -> value instanceof Integer count && count >= 0;
            case "taskId" -> value instanceof String id && id.matches("[\\w-][\\w.-]*");
            default -> false;
        };
    }

    // Step 4.5: calls one provider after the other, and passes the first answer on.
    static ResponseEntity<String> call(String method, Map<String, Object> argument) throws Exception {
        for (String address : providers()) {
            HttpRequest request = HttpRequest.newBuilder(URI.create("http://" + address + "/" + method))
                    // Step 4.6: only a time limit ends the call to a frozen provider.
                    .timeout(Duration.ofSeconds(3))
                    .POST(BodyPublishers.ofString(GSON.toJson(argument)))
                    .build();
            try {
                var response = HTTP.send(request, BodyHandlers.ofString());
                return answer(response.statusCode(), response.body());
            } catch (IOException error) {
                System.out.println(address + " did not answer: " + error);
            }
        }
        return error(503, "no task-manager answers; try again later");
    }

    // Returns the addresses in random order. That of a dead provider is there until its session ends.
    static List<String> providers() throws Exception {
        try {
            var addresses = new ArrayList<>(zookeeper.getChildren().forPath("/dts/task-manager/providers"));
            Collections.shuffle(addresses);
            return addresses;
        } catch (KeeperException error) {
            // No provider has registered so far, or ZooKeeper is unavailable.
            return List.of();
        }
    }

    static ResponseEntity<String> error(int status, String reason) {
        return answer(status, GSON.toJson(Map.of("error", reason)));
    }

    static ResponseEntity<String> answer(int status, String json) {
        return ResponseEntity.status(status).contentType(MediaType.APPLICATION_JSON).body(json);
    }
}
