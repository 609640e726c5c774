package billing;

import org.openapitools.client.ApiClient;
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
        var client = new ApiClient().setBasePath(url);
        client.setBearerToken(token);
        return new TasksApi(client);
    }
}
