import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

// A starter for step 4.1: an HTTP server that answers, and stores nothing.
// Not @SpringBootApplication: in a class without a package, it would scan all libraries for components.
@EnableAutoConfiguration
@RestController
public class Api {
    public static void main(String[] args) {
        SpringApplication.run(Api.class, "--server.address=127.0.0.1", "--server.port=" + System.getenv("PORT"));
    }

    // Spring reads and writes the JSON, and handles requests in several threads.
    @PostMapping("/api/v1/tasks")
    ResponseEntity<Map<String, String>> submit(@RequestBody Map<String, Object> task) {
        System.out.println("a task: " + task);
        return ResponseEntity.status(201).body(Map.of("taskId", "first"));
    }

    @GetMapping("/api/v1/tasks/{taskId}")
    ResponseEntity<Map<String, String>> read(@PathVariable String taskId) {
        return ResponseEntity.status(200).body(Map.of("taskId", taskId));
    }
}
