import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonObject;
import com.google.gson.JsonParseException;
import com.google.gson.JsonPrimitive;
import com.google.gson.Strictness;
import java.io.IOException;
import java.net.URI;
import java.util.Map;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.data.Stat;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.exceptions.JedisException;

// An agent for all steps of stage 2.
public class Agent {
    static final String ME = System.getenv("DTS_AGENT");
    static final Gson GSON = new GsonBuilder().setStrictness(Strictness.STRICT).create();
    // Step 2.6: compares and writes in one step. KEYS is the task; ARGV is the attempt, then fields and their values.
    static final String STORE_END = """
            if redis.call('HGET', KEYS[1], 'attempt') ~= ARGV[1] then return 0 end
            return redis.call('HSET', KEYS[1], unpack(ARGV, 2))
            """;

    static CuratorFramework zookeeper;
    // Other threads use these as well.
    static volatile Process command;
    static volatile boolean connected;
    static volatile boolean gaveUp;
    static volatile boolean stopping;

    record Task(String id, String content) {}

    record End(int exitCode, String output) {}

    public static void main(String[] args) throws Exception {
        int sessionMs = (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000);
        zookeeper = CuratorFrameworkFactory.newClient(
                System.getenv("DTS_ZOOKEEPER"), sessionMs, sessionMs, new RetryOneTime(100));
        // Step 2.7: give up as soon as ZooKeeper does not answer. Nobody can tell us that others have taken over.
        zookeeper.getConnectionStateListenable().addListener((client, state) -> {
            connected = state.isConnected();
            if (!connected) {
                giveUp();
            }
        });
        // Step 2.1: on SIGTERM, end the session, so that the node goes at once.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stopping = true;
            giveUp();
            zookeeper.close();
        }));
        zookeeper.start();

        while (!stopping) {
            // After an error, Jedis needs a new connection.
            try (Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")), 5000)) {
                work(redis);
            } catch (KeeperException | JedisException error) {
                System.out.println("cut off: " + error);
                Thread.sleep(200);
            }
        }
    }

    static void work(Jedis redis) throws Exception {
        // Bytes, not a String: LREM would not find a message that is not UTF-8 after it was decoded.
        byte[] inHand = ("queue:agent:" + ME).getBytes(UTF_8);
        while (!stopping) {
            boolean registered = register();
            // Only after register(), which may have waited until an interruption was over.
            gaveUp = false;
            byte[] message = registered && connected && !stopping ? redis.lindex(inHand, -1) : null;
            if (message == null) {
                Thread.sleep(50);
            } else if (handle(redis, new String(message, UTF_8))) {
                // Not RPOP: a scheduler may have taken this message back, and the oldest one is another task then.
                redis.lrem(inHand, -1, message);
            }
        }
    }

    // Returns false while the node of an earlier session is there: it would disappear while we work.
    static boolean register() throws Exception {
        String node = "/live-agents/" + ME;
        Stat there = zookeeper.checkExists().forPath(node);
        if (there != null) {
            return there.getEphemeralOwner() == zookeeper.getZookeeperClient().getZooKeeper().getSessionId();
        }
        zookeeper.create().creatingParentsIfNeeded().withMode(CreateMode.EPHEMERAL).forPath(node);
        return true;
    }

    // Runs one task, unless it has ended. Returns false if the agent gave up, so that the task has to run again.
    static boolean handle(Jedis redis, String message) throws Exception {
        Task task;
        try {
            task = read(message);
        } catch (JsonParseException error) {
            redis.lpush("queue:tasks:dead", GSON.toJson(Map.of("reason", error.toString(), "body", message)));
            return true;
        }
        String key = "task:" + task.id();
        String status = redis.hget(key, "status");
        if ("SUCCESS".equals(status) || "FAILED".equals(status)) {
            return true;
        }
        String attempt = Long.toString(redis.hincrBy(key, "attempt", 1));
        redis.hset(key, Map.of("status", "RUNNING", "agent", ME));
        End end = run(task, attempt);
        if (gaveUp) {
            return false;
        }
        redis.eval(STORE_END, 1, key, attempt,
                "status", end.exitCode() == 0 ? "SUCCESS" : "FAILED",
                "exitCode", Integer.toString(end.exitCode()),
                "result", end.output());
        return true;
    }

    // Returns the task of a message. Throws JsonParseException if the message is invalid.
    static Task read(String message) {
        JsonObject json = GSON.fromJson(message, JsonObject.class);
        if (json == null) {
            throw new JsonParseException("the message is empty");
        }
        return new Task(text(json, "taskId"), text(json, "content"));
    }

    // getAsString() alone would also accept a number.
    static String text(JsonObject json, String field) {
        if (json.get(field) instanceof JsonPrimitive value && value.isString()) {
            return value.getAsString();
        }
        throw new JsonParseException(field + " has to be a text");
    }

    static End run(Task task, String attempt) throws IOException, InterruptedException {
        // With setsid, the command leads a process group of its own: all that it starts is in there.
        ProcessBuilder builder = new ProcessBuilder("setsid", "sh", "-c", task.content()).redirectErrorStream(true);
        builder.environment().put("TASK_ATTEMPT", attempt);
        try {
            command = builder.start();
        } catch (IOException error) {
            // A command can't be started if it contains a NUL, or is too long.
            return new End(126, error.toString());
        }
        // The connection may have broken while the command was starting.
        if (gaveUp) {
            giveUp();
        }
        String output = new String(command.getInputStream().readAllBytes(), UTF_8);
        return new End(command.waitFor(), output);
    }

    // Kills the running command with its process group. Its end will not be stored.
    static void giveUp() {
        gaveUp = true;
        Process running = command;
        if (running == null || !running.isAlive()) {
            return;
        }
        try {
            // The process itself too: right after its start, it has no group of its own yet.
            new ProcessBuilder("sh", "-c", "kill -9 " + running.pid() + " -" + running.pid()).start().waitFor();
        } catch (IOException | InterruptedException error) {
            running.destroyForcibly();
        }
    }
}
