import java.net.URI;
import java.util.List;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.KeeperException;
import redis.clients.jedis.Jedis;

// Your scheduler. `dts learn` starts and checks it.
public class Scheduler {
    public static void main(String[] args) throws Exception {
        Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")));
        int sessionMs = (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000);
        CuratorFramework zookeeper = CuratorFrameworkFactory.newClient(
                System.getenv("DTS_ZOOKEEPER"), sessionMs, sessionMs, new RetryOneTime(100));
        zookeeper.start();

        while (true) {
            try {
                List<String> agents = zookeeper.getChildren().forPath("/live-agents");
                long waiting = redis.llen("queue:tasks");
                if (waiting > 0) {
                    // Move each message to the list of one of the agents here.
                    System.out.println(waiting + " tasks are waiting for " + agents);
                }
            } catch (KeeperException error) {
                // No agent has registered so far, or ZooKeeper answered late.
                System.out.println("no list of agents: " + error);
            }
            Thread.sleep(100);
        }
    }
}
