package billing;

import com.google.gson.ToNumberPolicy;
import org.openapitools.client.ApiClient;
import org.openapitools.client.JSON;
import org.openapitools.client.api.TasksApi;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    TasksApi tasks(@Value("${DTS_API_URL}") String url, @Value("${DTS_API_TOKEN}") String token) {
        var client = new ApiClient().setBasePath(url).setReadTimeout(70_000);
        client.setBearerToken(token);
        // Otherwise a number in a field without a type is read as a Double, which changes long ids.
        JSON.setGson(JSON.getGson().newBuilder().setObjectToNumberStrategy(ToNumberPolicy.BIG_DECIMAL).create());
        return new TasksApi(client);
    }
}
