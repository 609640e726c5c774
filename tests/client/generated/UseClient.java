import com.google.gson.ToNumberPolicy;
import java.nio.file.Files;
import java.util.*;
import okhttp3.ResponseBody;
import org.openapitools.client.*;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

/** Uses the generated client with a real server, and prints what it has read as one JSON object. */
class UseClient {
    public static void main(String[] args) throws Exception {
        var client = new ApiClient().setBasePath(System.getenv("DTS_API_URL")).setReadTimeout(120_000);
        client.setBearerToken(System.getenv("DTS_API_TOKEN"));
        JSON.setGson(JSON.getGson().newBuilder().setObjectToNumberStrategy(ToNumberPolicy.BIG_DECIMAL).create());
        var tasks = new TasksApi(client);
        var seen = new TreeMap<String, Object>();

        var large = new Submission().content("true").memory(4L << 30);
        seen.put("sent", large.toJson());
        String id = tasks.submitTask(large).project("shop").execute().getTaskId();
        seen.put("memory", tasks.getTask(id).execute().getMemory());
        seen.put("tasks in the project", tasks.listTasks().project("shop").execute().getTasks().size());
        tasks.cancelTask(id).execute();

        var file = tasks.downloadArtifact(args[0], "out/all bytes").execute().toPath();
        seen.put("artifact", HexFormat.of().formatHex(Files.readAllBytes(file)));
        Files.delete(file);

        var condition = new Condition().from("region").putAdditionalProperty("equals", "eu");
        var call = new HttpCall().url(client.getBasePath() + "/healthz").json(Map.of("shops", List.of(1, Long.MAX_VALUE)));
        var step = new JobWorkflowTask().http(call).onlyIf(condition);
        var job = new Job().putParamsItem("region", new Parameter()).workflow(new JobWorkflow().putTasksItem("a", step));
        var jobs = new JobsApi(client);
        jobs.putJob("from-java", job).execute();
        seen.put("exact numbers", jobs.getJob("from-java").execute().toJson().contains("[1," + Long.MAX_VALUE + "]"));
        jobs.runJob("from-java").jobRunRequest(new JobRunRequest().putParamsItem("region", "us")).execute();

        // The client throws if an answer differs from the document.
        jobs.listJobs().execute();
        jobs.getJob("settle").execute();
        jobs.listJobRuns("from-java").execute();
        tasks.listTasks().execute();
        tasks.taskAttempts(args[0]).execute();
        tasks.taskHistory(args[0]).execute();
        new AgentsApi(client).listAgents().execute();
        new SchedulesApi(client).listSchedules().execute();
        var workflows = new WorkflowsApi(client);
        for (var workflow : workflows.listWorkflows().execute().getWorkflows()) {
            workflows.getWorkflow(workflow.getWorkflowId()).execute();
        }

        // Turn the answer into one of a later version, with a new status and a new field in each object.
        client.setHttpClient(client.getHttpClient().newBuilder().addInterceptor(chain -> {
            var answer = chain.proceed(chain.request());
            String later = answer.body().string().replace("CANCELLED", "FROZEN").replace("{\"", "{\"new\":\"x\",\"");
            return answer.newBuilder().body(ResponseBody.create(later, answer.body().contentType())).build();
        }).build());
        var later = tasks.getTask(id).execute();
        seen.put("new value", later.getStatus());
        seen.put("new field", later.getAdditionalProperty("new"));
        System.out.println(JSON.serialize(seen));
    }
}
