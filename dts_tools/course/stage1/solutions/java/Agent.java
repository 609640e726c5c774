import static java.nio.charset.StandardCharsets.UTF_8;
import static redis.clients.jedis.args.ListDirection.LEFT;
import static redis.clients.jedis.args.ListDirection.RIGHT;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonObject;
import com.google.gson.JsonParseException;
import com.google.gson.JsonPrimitive;
import com.google.gson.Strictness;
import java.io.IOException;
import java.net.URI;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import redis.clients.jedis.Jedis;

// An agent for all steps of stage 1.
public class Agent {
    static final Gson GSON = new GsonBuilder().setStrictness(Strictness.STRICT).create();
    static final Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")), 5000);

    record Task(String id, String content, long timeoutMs) {}

    public static void main(String[] args) throws Exception {
        String inHand = "queue:agent:" + System.getenv("DTS_AGENT");
        while (true) {
            // Step 1.6: the message stays in this agent's own list until the end of its task is stored.
            String message = redis.lindex(inHand, -1);
            if (message == null) {
                redis.blmove("queue:tasks", inHand, RIGHT, LEFT, 1);
            } else {
                handle(message);
                redis.rpop(inHand);
            }
        }
    }

    // Runs one task, unless it has ended.
    static void handle(String message) throws Exception {
        Task task;
        try {
            task = read(message);
        } catch (JsonParseException error) {
            // Step 1.3: an invalid message becomes a dead letter.
            redis.lpush("queue:tasks:dead", GSON.toJson(Map.of("reason", error.toString(), "body", message)));
            return;
        }
        String key = "task:" + task.id();
        // Step 1.4: a message may arrive twice.
        String status = redis.hget(key, "status");
        if ("SUCCESS".equals(status) || "FAILED".equals(status)) {
            return;
        }
        // Step 1.7: the command of an earlier attempt may still run.
        String group = redis.hget(key, "group");
        if (group != null) {
            killGroup(Long.parseLong(group));
        }
        long attempt = redis.hincrBy(key, "attempt", 1);
        redis.hset(key, "status", "RUNNING");
        redis.hset(key, run(task, attempt, key));
    }

    // Returns the task of a message. Throws JsonParseException if the message is invalid.
    static Task read(String message) {
        JsonObject json = GSON.fromJson(message, JsonObject.class);
        if (json == null) {
            throw new JsonParseException("the message is empty");
        }
        long timeoutMs = Long.MAX_VALUE;
        if (json.has("timeout")) {
            if (!(json.get("timeout") instanceof JsonPrimitive seconds && seconds.isNumber())) {
                throw new JsonParseException("timeout has to be a number");
            }
            timeoutMs = (long) (seconds.getAsDouble() * 1000);
        }
        return new Task(text(json, "taskId"), text(json, "content"), timeoutMs);
    }

    // getAsString() alone would also accept a number.
    static String text(JsonObject json, String field) {
        if (json.get(field) instanceof JsonPrimitive value && value.isString()) {
            return value.getAsString();
        }
        throw new JsonParseException(field + " has to be a text");
    }

    // Runs the command of a task. Returns the fields that say how it ended.
    static Map<String, String> run(Task task, long attempt, String key) throws Exception {
        // With setsid, the command leads a process group of its own: all that it starts is in there.
        ProcessBuilder builder = new ProcessBuilder("setsid", "sh", "-c", task.content()).redirectErrorStream(true);
        builder.environment().put("TASK_ATTEMPT", Long.toString(attempt));
        Process command;
        try {
            command = builder.start();
        } catch (IOException error) {
            // A command can't be started if it contains a NUL, or is too long.
            return Map.of("status", "FAILED", "exitCode", "126", "result", error.toString());
        }
        redis.hset(key, "group", Long.toString(command.pid()));
        // Another thread reads the output, because a command blocks when its pipe is full.
        FutureTask<String> output = new FutureTask<>(() -> new String(command.getInputStream().readAllBytes(), UTF_8));
        new Thread(output).start();
        // Step 1.5: a command may never end.
        if (!command.waitFor(task.timeoutMs(), TimeUnit.MILLISECONDS)) {
            killGroup(command.pid());
            return Map.of("status", "FAILED", "reason", "TIMEOUT", "result", output.get());
        }
        String status = command.exitValue() == 0 ? "SUCCESS" : "FAILED";
        return Map.of("status", status, "exitCode", Integer.toString(command.exitValue()), "result", output.get());
    }

    // Java has no call for process groups, and descendants() misses the processes whose parent has ended.
    static void killGroup(long group) throws IOException, InterruptedException {
        new ProcessBuilder("sh", "-c", "kill -9 -" + group).start().waitFor();
    }
}
