import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import redis.clients.jedis.Jedis;

// A manager for all steps of stage 3.
public class Manager {
    // Step 3.3: compares and writes in one step. KEYS is the task.
    // ARGV is the attempt, agent and boot that report, then fields and their values.
    static final String STORE = """
            local task = redis.call('HMGET', KEYS[1], 'attempt', 'agent', 'boot', 'status')
            if task[1] ~= ARGV[1] or task[2] ~= ARGV[2] or task[3] ~= ARGV[3] then return 0 end
            if task[4] == 'SUCCESS' or task[4] == 'FAILED' then return 0 end
            return redis.call('HSET', KEYS[1], unpack(ARGV, 4))
            """;

    record Update(String key, List<String> arguments) {}

    public static void main(String[] args) {
        Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")), 10_000);
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", System.getenv("DTS_KAFKA"),
                "group.id", "managers",
                "auto.offset.reset", "earliest",
                // Step 3.4: we commit the offsets ourselves, and Kafka soon notices a dead manager.
                "enable.auto.commit", false,
                "session.timeout.ms", (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000),
                "heartbeat.interval.ms", 300);
        var reports = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        reports.subscribe(List.of("task-status-update-topic"));

        while (true) {
            var records = reports.poll(Duration.ofMillis(200));
            for (var record : records) {
                for (Update update : updatesOf(record.value())) {
                    redis.eval(STORE, List.of(update.key()), update.arguments());
                }
            }
            try {
                // Step 3.4: this commits all that poll() has returned, so it comes after the last write.
                if (!records.isEmpty()) {
                    reports.commitSync();
                }
            } catch (KafkaException error) {
                // Another manager has these partitions now. It stores the reports again, which changes nothing.
                System.out.println("not committed: " + error);
            }
        }
    }

    // Step 3.3: returns the updates of a message, or none if it is invalid.
    static List<Update> updatesOf(String message) {
        try {
            var updates = JsonParser.parseString(message).getAsJsonObject().getAsJsonArray("updates");
            return updates.asList().stream().map(JsonElement::getAsJsonObject).map(Manager::read).toList();
        } catch (RuntimeException error) {
            // Gson throws several kinds of exceptions. Redis is not called here, so none of its errors is hidden.
            System.out.println("unreadable: " + error);
            return List.of();
        }
    }

    static Update read(JsonObject update) {
        JsonObject of = update.getAsJsonObject("of");
        var arguments = new ArrayList<>(List.of(text(of, "attempt"), text(of, "agent"), text(of, "boot")));
        if (update.get("result") instanceof JsonObject result) {
            arguments.addAll(List.of("status", text(result, "status")));
            arguments.addAll(List.of("exitCode", text(result, "exit_code")));
            arguments.addAll(List.of("result", text(result, "output")));
        } else {
            arguments.addAll(List.of("status", "RUNNING"));
        }
        return new Update("task:" + text(of, "task_id"), arguments);
    }

    static String text(JsonObject json, String field) {
        return json.get(field).getAsString();
    }
}
