import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.JsonObject;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Executors;
import java.util.function.Function;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.exceptions.JedisException;

// The service of the task-manager, for all steps of stage 4. Before step 4.5, submit() and read() belong in the API.
public class Service {
    // Steps 4.3 and 4.4: stores all or nothing. KEYS are the request, the task and the queue.
    // ARGV is the task's id and its message. Returns the id of the request's task, or '' if another task has the id.
    static final String STORE = """
            local known = redis.call('GET', KEYS[1])
            if known then return known end
            if redis.call('HSETNX', KEYS[2], 'status', 'PENDING') == 0 then return '' end
            redis.call('SET', KEYS[1], ARGV[1])
            redis.call('LPUSH', KEYS[3], ARGV[2])
            return ARGV[1]
            """;
    static final Gson GSON = new Gson();
    // Unlike a Jedis, a RedisClient can be shared by threads, and connects again after an error.
    static final RedisClient REDIS = RedisClient.create(URI.create(System.getenv("DTS_REDIS_URL")));

    record Answer(int status, Map<String, String> body) {}

    public static void main(String[] args) throws Exception {
        int port = Integer.parseInt(System.getenv("PORT"));
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
        server.createContext("/submit", exchange -> serve(exchange, Service::submit));
        server.createContext("/read", exchange -> serve(exchange, Service::read));
        server.setExecutor(Executors.newVirtualThreadPerTaskExecutor());
        // Step 4.5: listen first, because the API may call as soon as the node is there.
        server.start();
        stayRegistered("/dts/task-manager/providers/127.0.0.1:" + port);
    }

    // The API has checked the task, and has given it a requestId.
    static Answer submit(JsonObject task) {
        String requestId = task.remove("requestId").getAsString();
        String taskId = task.has("taskId") ? task.get("taskId").getAsString() : UUID.randomUUID().toString();
        task.addProperty("taskId", taskId);
        task.addProperty("type", "SHELL");
        var keys = List.of("request:" + requestId, "task:" + taskId, "queue:tasks");
        String stored = (String) REDIS.eval(STORE, keys, List.of(taskId, task.toString()));
        if (stored.isEmpty()) {
            return new Answer(409, Map.of("error", "there is a task " + taskId + " already"));
        }
        return new Answer(stored.equals(taskId) ? 201 : 200, Map.of("taskId", stored));
    }

    static Answer read(JsonObject argument) {
        String taskId = argument.get("taskId").getAsString();
        Map<String, String> task = REDIS.hgetAll("task:" + taskId);
        if (task.isEmpty()) {
            return new Answer(404, Map.of("error", "there is no task " + taskId));
        }
        return new Answer(200, task);
    }

    // Step 4.5: a remote call is a POST. Its path names the method, and its body is the argument.
    static void serve(HttpExchange exchange, Function<JsonObject, Answer> method) throws IOException {
        try (exchange) {
            String argument = new String(exchange.getRequestBody().readAllBytes(), UTF_8);
            Answer answer;
            try {
                answer = method.apply(GSON.fromJson(argument, JsonObject.class));
            } catch (JedisException error) {
                // Step 4.1: without an answer of Redis, nothing can be promised.
                answer = new Answer(503, Map.of("error", "Redis is unavailable; try again later"));
            }
            byte[] body = GSON.toJson(answer.body()).getBytes(UTF_8);
            exchange.sendResponseHeaders(answer.status(), body.length);
            exchange.getResponseBody().write(body);
        }
    }

    // Step 4.5: creates the node whenever it is missing. It disappears with its session, also with an earlier one.
    static void stayRegistered(String node) throws Exception {
        int sessionMs = (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000);
        CuratorFramework zookeeper = CuratorFrameworkFactory.newClient(
                System.getenv("DTS_ZOOKEEPER"), sessionMs, sessionMs, new RetryOneTime(100));
        zookeeper.start();
        while (true) {
            try {
                if (zookeeper.checkExists().forPath(node) == null) {
                    zookeeper.create().creatingParentsIfNeeded().withMode(CreateMode.EPHEMERAL).forPath(node);
                }
            } catch (KeeperException error) {
                System.out.println("not registered: " + error);
            }
            Thread.sleep(500);
        }
    }
}
