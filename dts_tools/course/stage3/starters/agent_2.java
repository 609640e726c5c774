import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

// A method for the agent of step 3.2. It shows a producer of kafka-clients (https://kafka.apache.org/documentation).
public class Agent {
    // Without serializeNulls, Gson would leave out "reason": null.
    static final Gson GSON = new GsonBuilder().serializeNulls().create();
    static final KafkaProducer<String, String> PRODUCER = new KafkaProducer<>(
            Map.of("bootstrap.servers", System.getenv("DTS_KAFKA")), new StringSerializer(), new StringSerializer());

    // Sends a message as JSON, and waits until Kafka has stored it.
    static void send(String topic, Object message) throws ExecutionException, InterruptedException {
        // Without a key between topic and value, the producer chooses any partition of the topic.
        PRODUCER.send(new ProducerRecord<>(topic, GSON.toJson(message))).get();
    }
}
