import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.net.URI;
import redis.clients.jedis.Jedis;

// Your agent. `dts learn` starts and checks it.
public class Agent {
    public static void main(String[] args) throws Exception {
        Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")));

        // Wait for a message. The timeout 0 means no limit.
        // The message comes with the name of its list.
        String message = redis.brpop(0, "queue:tasks").get(1);
        JsonObject task = JsonParser.parseString(message).getAsJsonObject();

        Process command = new ProcessBuilder("sh", "-c", task.get("content").getAsString()).start();
        // Read the output before you wait: a command blocks when its pipe is full.
        String output = new String(command.getInputStream().readAllBytes(), UTF_8);
        command.waitFor();
        System.out.println(task.get("taskId").getAsString() + " printed " + output);
    }
}
