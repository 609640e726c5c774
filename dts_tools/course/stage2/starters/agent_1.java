import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URI;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.KeeperException;
import redis.clients.jedis.Jedis;

// The start of an agent for step 2.1. It shows Curator, a client for ZooKeeper (https://curator.apache.org).
public class Agent {
    public static void main(String[] args) throws Exception {
        String me = System.getenv("DTS_AGENT");
        String node = "/live-agents/" + me;
        // Bytes, not a String: LREM would not find a message that is not UTF-8 after it was decoded.
        byte[] inHand = ("queue:agent:" + me).getBytes(UTF_8);
        Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")));
        int sessionMs = (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000);
        CuratorFramework zookeeper = CuratorFrameworkFactory.newClient(
                System.getenv("DTS_ZOOKEEPER"), sessionMs, sessionMs, new RetryOneTime(100));
        // Begins a session. zookeeper.close() ends it. On SIGTERM, Java runs the hooks of Runtime.addShutdownHook.
        zookeeper.start();

        while (true) {
            try {
                // A node is like a file. This one stays for ever; with CreateMode.EPHEMERAL it ends with the session.
                if (zookeeper.checkExists().forPath(node) == null) {
                    zookeeper.create().creatingParentsIfNeeded().forPath(node);
                }
            } catch (KeeperException error) {
                System.out.println("ZooKeeper did not answer: " + error);
            }
            byte[] message = redis.lindex(inHand, -1);
            if (message != null) {
                // Check the message and run its task here, as in stage 1.
                System.out.println("not run: " + new String(message, UTF_8));
                // Not RPOP: a scheduler may have taken this message back, and the oldest one is another task then.
                redis.lrem(inHand, -1, message);
            }
            Thread.sleep(100);
        }
    }
}
