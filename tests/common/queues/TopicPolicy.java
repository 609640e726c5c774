import java.util.Map;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** Refuses each topic whose name begins with "refused", and each setting that is part of the topic's name. */
public class TopicPolicy implements CreateTopicPolicy {
    public void validate(RequestMetadata request) {
        if (request.topic().startsWith("refused")) {
            throw new PolicyViolationException("Order topics in the portal");
        }
        for (String key : request.configs().keySet()) {
            if (request.topic().contains(key)) {
                throw new PolicyViolationException("You can't set " + key);
            }
        }
    }

    public void configure(Map<String, ?> settings) {}

    public void close() {}
}
