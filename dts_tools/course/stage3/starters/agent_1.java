import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

// The start of an agent for step 3.1. It shows a consumer of kafka-clients (https://kafka.apache.org/documentation).
public class Agent {
    public static void main(String[] args) throws Exception {
        String me = System.getenv("DTS_AGENT");
        // Without further options, a consumer begins where the topic ends when it is read for the first time.
        Map<String, Object> settings = Map.of("bootstrap.servers", System.getenv("DTS_KAFKA"));
        var dispatches = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        dispatches.assign(List.of(new TopicPartition("task-dispatch-topic." + me, 0)));

        while (true) {
            // Register here as in step 2.1, with your boot. The data of a node is bytes: forPath(node, data).
            // `poll` returns after the timeout if there is no message.
            for (var record : dispatches.poll(Duration.ofMillis(200))) {
                JsonObject dispatch = JsonParser.parseString(record.value()).getAsJsonObject();
                System.out.println("not run: " + dispatch.get("tasks"));
            }
        }
    }
}
