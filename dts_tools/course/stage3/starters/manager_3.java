import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import redis.clients.jedis.Jedis;

// Your manager. `dts learn` starts and checks it.
public class Manager {
    public static void main(String[] args) {
        Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")));
        // Kafka shares the partitions of a topic between the consumers of a group. A new group begins at the earliest message.
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", System.getenv("DTS_KAFKA"),
                "group.id", "managers",
                "auto.offset.reset", "earliest");
        var reports = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        reports.subscribe(List.of("task-status-update-topic"));

        while (true) {
            for (var record : reports.poll(Duration.ofMillis(200))) {
                JsonObject report = JsonParser.parseString(record.value()).getAsJsonObject();
                for (JsonElement update : report.getAsJsonArray("updates")) {
                    JsonObject of = update.getAsJsonObject().getAsJsonObject("of");
                    String key = "task:" + of.get("task_id").getAsString();
                    // Store the update in this hash here.
                    System.out.println(key + " is " + redis.hget(key, "status") + " and its agent reports " + update);
                }
            }
        }
    }
}
