import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.concurrent.Executors;

// A starter for step 4.5: an RPC server that stores nothing, and does not register.
// Your API calls it like this, with one java.net.http.HttpClient. If the provider is dead, that throws IOException.
//     var request = HttpRequest.newBuilder(URI.create("http://" + address + "/submit"))
//             .POST(HttpRequest.BodyPublishers.ofString(json))
//             .build();
//     HttpResponse<String> response = client.send(request, HttpResponse.BodyHandlers.ofString());
public class Service {
    public static void main(String[] args) throws Exception {
        int port = Integer.parseInt(System.getenv("PORT"));
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
        // A remote call is a POST. Its path names the method, and its body is the argument.
        server.createContext("/submit", Service::submit);
        // Answers each request in a thread of its own.
        server.setExecutor(Executors.newVirtualThreadPerTaskExecutor());
        server.start();
    }

    static void submit(HttpExchange exchange) throws IOException {
        try (exchange) {
            System.out.println("a task: " + new String(exchange.getRequestBody().readAllBytes(), UTF_8));
            byte[] body = "{\"taskId\": \"first\"}".getBytes(UTF_8);
            exchange.sendResponseHeaders(201, body.length);
            exchange.getResponseBody().write(body);
        }
    }
}
