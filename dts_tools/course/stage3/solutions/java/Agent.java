import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonParseException;
import com.google.gson.annotations.SerializedName;
import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.data.Stat;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.exceptions.JedisException;

// An agent for all steps of stage 3.
public class Agent {
    static final String ME = System.getenv("DTS_AGENT");
    static final String BOOT = UUID.randomUUID().toString();
    static final String KAFKA = System.getenv("DTS_KAFKA");
    // Without serializeNulls, Gson would leave out "reason": null.
    static final Gson GSON = new GsonBuilder().serializeNulls().create();
    // Unlike a Jedis, a RedisClient can be shared by threads.
    static final RedisClient REDIS = RedisClient.create(URI.create(System.getenv("DTS_REDIS_URL")));
    static final KafkaProducer<String, String> PRODUCER =
            new KafkaProducer<>(Map.of("bootstrap.servers", KAFKA), new StringSerializer(), new StringSerializer());
    static final Set<Attempt> STARTED = new HashSet<>();

    // The heartbeat thread reads these.
    static volatile List<Attempt> running = List.of();
    static volatile int reports;

    record Attempt(String taskId, int attempt) {}

    record Dispatch(String kind, String boot, List<Attempt> tasks) {}

    record Result(
            String status,
            String reason,
            @SerializedName("exit_code") int exitCode,
            String error,
            String output,
            @SerializedName("output_bytes") int outputBytes) {}

    public static void main(String[] args) throws Exception {
        // Step 3.1: read from the beginning of the topic, which has all that was sent while this agent registered.
        Map<String, Object> settings = Map.of("bootstrap.servers", KAFKA, "auto.offset.reset", "earliest");
        var dispatches = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        dispatches.assign(List.of(new TopicPartition("task-dispatch-topic." + ME, 0)));

        int sessionMs = (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000);
        CuratorFramework zookeeper = CuratorFrameworkFactory.newClient(
                System.getenv("DTS_ZOOKEEPER"), sessionMs, sessionMs, new RetryOneTime(100));
        Runtime.getRuntime().addShutdownHook(new Thread(zookeeper::close));
        zookeeper.start();

        // Step 3.5: take the lease before registering.
        renewLease();
        Thread.startVirtualThread(Agent::sendHeartbeats);

        while (true) {
            if (!register(zookeeper)) {
                Thread.sleep(50);
                continue;
            }
            for (var record : dispatches.poll(Duration.ofMillis(200))) {
                for (Attempt attempt : attemptsOf(record.value())) {
                    // Step 3.5: a dispatch may arrive twice.
                    if (STARTED.add(attempt)) {
                        work(attempt);
                    }
                }
            }
        }
    }

    // Returns false while ZooKeeper does not answer, or has the node of an earlier session.
    static boolean register(CuratorFramework zookeeper) throws Exception {
        String node = "/live-agents/" + ME;
        try {
            Stat there = zookeeper.checkExists().forPath(node);
            if (there != null) {
                return there.getEphemeralOwner() == zookeeper.getZookeeperClient().getZooKeeper().getSessionId();
            }
            byte[] data = GSON.toJson(Map.of("boot", BOOT, "slots", 1)).getBytes(UTF_8);
            zookeeper.create().creatingParentsIfNeeded().withMode(CreateMode.EPHEMERAL).forPath(node, data);
            return true;
        } catch (KeeperException error) {
            return false;
        }
    }

    // Step 3.1: returns the attempts of a message, if it is a dispatch for this boot.
    static List<Attempt> attemptsOf(String message) {
        try {
            Dispatch dispatch = GSON.fromJson(message, Dispatch.class);
            if (dispatch != null && BOOT.equals(dispatch.boot()) && "dispatch".equals(dispatch.kind())) {
                return dispatch.tasks();
            }
        } catch (JsonParseException error) {
            // Each boot reads the topic from its beginning, so this message would end all of them.
            System.out.println("unreadable: " + error);
        }
        return List.of();
    }

    // Step 3.2: runs an attempt, and reports its start and its end.
    static void work(Attempt attempt) throws Exception {
        var of = Map.of("task_id", attempt.taskId(), "attempt", attempt.attempt(), "agent", ME, "boot", BOOT);
        running = List.of(attempt);
        report(Map.of("of", of, "began", 0));
        Result result = run(REDIS.hget("task:" + attempt.taskId(), "content"), attempt.attempt());
        report(Map.of("of", of, "result", result, "offset", 0, "log", result.output()));
        running = List.of();
    }

    static Result run(String content, int attempt) throws InterruptedException {
        ProcessBuilder builder = new ProcessBuilder("sh", "-c", content).redirectErrorStream(true);
        builder.environment().put("TASK_ATTEMPT", Integer.toString(attempt));
        try {
            Process command = builder.start();
            String output = new String(command.getInputStream().readAllBytes(), UTF_8);
            return result(command.waitFor(), output);
        } catch (IOException error) {
            // A command can't be started if it contains a NUL, or is too long.
            return result(126, error.toString());
        }
    }

    static Result result(int exitCode, String output) {
        // A message in Kafka has at most 1 MB.
        String end = output.substring(Math.max(0, output.length() - 30_000));
        int bytes = output.getBytes(UTF_8).length;
        if (exitCode == 0) {
            return new Result("SUCCESS", null, exitCode, "", end, bytes);
        }
        return new Result("FAILED", "EXIT_CODE", exitCode, "", end, bytes);
    }

    static void report(Map<String, Object> update) throws ExecutionException, InterruptedException {
        send("task-status-update-topic", reports + 1, Map.of("updates", List.of(update)));
        reports++;
    }

    // Step 3.2: waits until Kafka has stored the message. Messages with the same key stay in order.
    static void send(String topic, int number, Map<String, Object> fields)
            throws ExecutionException, InterruptedException {
        var message = new HashMap<>(fields);
        message.putAll(Map.of("schema", 1, "agent", ME, "boot", BOOT, "number", number));
        PRODUCER.send(new ProducerRecord<>(topic, ME, GSON.toJson(message))).get();
    }

    // Step 3.5: in one transaction, because a lease without an expiry would outlive this agent.
    static void renewLease() {
        try (var transaction = REDIS.multi()) {
            transaction.hset("agent:" + ME, "boot", BOOT);
            transaction.pexpire("agent:" + ME, 5000);
            transaction.sadd("agents:known", ME);
            transaction.exec();
        }
    }

    // Step 3.5: runs in a thread of its own, so that a long command does not delay it.
    static void sendHeartbeats() {
        for (int number = 1; ; number++) {
            // In this order: an attempt that is no longer held has been reported by then.
            List<Attempt> held = running;
            int told = reports;
            var heartbeat = new HashMap<String, Object>();
            heartbeat.putAll(Map.of("told", told, "held", held, "running", held.size(), "free", 1 - held.size()));
            heartbeat.putAll(Map.of("cpu", 0, "own", 0, "memory", 0, "idle", 0, "draining", false, "waiting", List.of()));
            try {
                try {
                    renewLease();
                    send("agent-heartbeat-topic", number, heartbeat);
                } catch (JedisException | ExecutionException error) {
                    System.out.println("no heartbeat: " + error);
                }
                Thread.sleep(1000);
            } catch (InterruptedException stopped) {
                return;
            }
        }
    }
}
