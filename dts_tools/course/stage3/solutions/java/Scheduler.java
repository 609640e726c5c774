import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonObject;
import com.google.gson.JsonParseException;
import com.google.gson.JsonPrimitive;
import com.google.gson.Strictness;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.retry.RetryOneTime;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.zookeeper.KeeperException;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.exceptions.JedisException;

// A scheduler for step 3.6.
public class Scheduler {
    static final String TASKS = "queue:tasks";
    // Both scripts refuse a term that is over, as in step 2.5. KEYS are the newest term, from, to, and the task.
    // ARGV is our term and the message; then the agent, its boot and the command.
    static final String TAKE = """
            if tonumber(redis.call('GET', KEYS[1]) or 0) > tonumber(ARGV[1]) then
                return redis.error_reply('OLDTERM a newer leader was here')
            end
            redis.call('SET', KEYS[1], ARGV[1])
            if redis.call('LREM', KEYS[2], -1, ARGV[2]) == 0 then return 0 end
            """;
    static final String ASSIGN = TAKE + """
            local status = redis.call('HGET', KEYS[4], 'status')
            if status == 'SUCCESS' or status == 'FAILED' then return 0 end
            redis.call('LPUSH', KEYS[3], ARGV[2])
            redis.call('HSET', KEYS[4], 'status', 'SCHEDULED', 'agent', ARGV[3], 'boot', ARGV[4], 'content', ARGV[5])
            return redis.call('HINCRBY', KEYS[4], 'attempt', 1)
            """;
    static final String TAKE_BACK = TAKE + "return redis.call('RPUSH', KEYS[3], ARGV[2])";
    static final Gson GSON = new GsonBuilder().setStrictness(Strictness.STRICT).create();
    static final KafkaProducer<String, String> PRODUCER = new KafkaProducer<>(
            Map.of("bootstrap.servers", System.getenv("DTS_KAFKA")), new StringSerializer(), new StringSerializer());
    // When the dispatch of each attempt was last sent.
    static final Map<Attempt, Instant> SENT = new HashMap<>();

    static CuratorFramework zookeeper;

    record Task(String id, String content, String message) {}

    record Attempt(String taskId, long attempt) {}

    public static void main(String[] args) throws Exception {
        int sessionMs = (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000);
        zookeeper = CuratorFrameworkFactory.newClient(
                System.getenv("DTS_ZOOKEEPER"), sessionMs, sessionMs, new RetryOneTime(100));
        zookeeper.start();

        while (true) {
            try (LeaderLatch election = new LeaderLatch(zookeeper, "/scheduler/election")) {
                election.start();
                election.await();
                lead(election);
            } catch (KeeperException | JedisException error) {
                System.out.println("not leading: " + error);
                Thread.sleep(200);
            }
        }
    }

    static void lead(LeaderLatch election) throws Exception {
        // The number at the end of its election node is higher than that of every leader before.
        String node = election.getLastPathIsLeader();
        String term = node.substring(node.length() - 10);
        try (Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")), 5000)) {
            while (election.hasLeadership()) {
                for (String agent : redis.smembers("agents:known")) {
                    // The lease has the boot of a live agent. That of a dead agent has expired.
                    String boot = redis.hget("agent:" + agent, "boot");
                    review(redis, term, agent, boot);
                    // Each agent gets one task that runs, and one that waits.
                    if (isRegistered(agent, boot) && redis.llen("queue:agent:" + agent) < 2) {
                        assign(redis, term, agent, boot);
                    }
                }
                Thread.sleep(50);
            }
        }
    }

    static boolean isRegistered(String agent, String boot) throws Exception {
        try {
            String data = new String(zookeeper.getData().forPath("/live-agents/" + agent), UTF_8);
            return text(GSON.fromJson(data, JsonObject.class), "boot").equals(boot);
        } catch (KeeperException.NoNodeException notRegistered) {
            return false;
        }
    }

    // Gives the oldest task to an agent: first in Redis, then by Kafka.
    static void assign(Jedis redis, String term, String agent, String boot) {
        byte[] message = redis.lindex(TASKS.getBytes(UTF_8), -1);
        if (message == null) {
            return;
        }
        try {
            Task task = read(UTF_8.newDecoder().decode(ByteBuffer.wrap(message)).toString());
            var keys = List.of("scheduler:term", TASKS, "queue:agent:" + agent, "task:" + task.id());
            long attempt = (Long) redis.eval(ASSIGN, keys, List.of(term, task.message(), agent, boot, task.content()));
            if (attempt > 0) {
                dispatch(agent, boot, new Attempt(task.id(), attempt));
            }
        } catch (CharacterCodingException | JsonParseException error) {
            var letter = Map.of("reason", error.toString(), "body", new String(message, UTF_8));
            redis.lpush("queue:tasks:dead", GSON.toJson(letter));
            redis.lrem(TASKS.getBytes(UTF_8), -1, message);
        }
    }

    // Compares each message in the list of an agent with its hash. liveBoot is null if the agent is dead.
    static void review(Jedis redis, String term, String agent, String liveBoot) {
        String queue = "queue:agent:" + agent;
        for (String message : redis.lrange(queue, 0, -1)) {
            String taskId = read(message).id();
            Map<String, String> task = redis.hgetAll("task:" + taskId);
            String status = task.get("status");
            var attempt = new Attempt(taskId, Long.parseLong(task.get("attempt")));
            boolean isOverdue = SENT.getOrDefault(attempt, Instant.MIN).isBefore(Instant.now().minusSeconds(1));
            if (status.equals("SUCCESS") || status.equals("FAILED")) {
                redis.lrem(queue, -1, message);
                SENT.remove(attempt);
            } else if (!task.get("boot").equals(liveBoot)) {
                redis.eval(TAKE_BACK, List.of("scheduler:term", queue, TASKS), List.of(term, message));
                SENT.remove(attempt);
            } else if (status.equals("SCHEDULED") && isOverdue) {
                dispatch(agent, liveBoot, attempt);
            }
        }
    }

    // Does not wait for Kafka's answer, because review() sends a lost dispatch again.
    static void dispatch(String agent, String boot, Attempt attempt) {
        SENT.put(attempt, Instant.now());
        var dispatch = Map.of("schema", 1, "kind", "dispatch", "agent", agent, "boot", boot, "tasks", List.of(attempt));
        PRODUCER.send(new ProducerRecord<>("task-dispatch-topic." + agent, GSON.toJson(dispatch)));
    }

    // Returns the task of a message. Throws JsonParseException if the message is invalid.
    static Task read(String message) {
        JsonObject json = GSON.fromJson(message, JsonObject.class);
        return new Task(text(json, "taskId"), text(json, "content"), message);
    }

    static String text(JsonObject json, String field) {
        if (json != null && json.get(field) instanceof JsonPrimitive value && value.isString()) {
            return value.getAsString();
        }
        throw new JsonParseException(field + " has to be a text");
    }
}
