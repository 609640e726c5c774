import java.net.URI;
import java.util.List;
import java.util.Random;
import java.util.Set;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.KeeperException;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.exceptions.JedisException;

// A scheduler for all steps of stage 2.
public class Scheduler {
    static final String TASKS = "queue:tasks";
    static final String AGENT_QUEUE = "queue:agent:";
    // Step 2.5: compares and moves in one step. KEYS are the newest term, from, to; ARGV is our term, and the end.
    static final String MOVE = """
            if tonumber(redis.call('GET', KEYS[1]) or 0) > tonumber(ARGV[1]) then
                return redis.error_reply('OLDTERM a newer leader was here')
            end
            redis.call('SET', KEYS[1], ARGV[1])
            return redis.call('LMOVE', KEYS[2], KEYS[3], 'RIGHT', ARGV[2])
            """;
    static final Random RANDOM = new Random();

    static CuratorFramework zookeeper;

    public static void main(String[] args) throws Exception {
        int sessionMs = (int) (Double.parseDouble(System.getenv("DTS_SESSION")) * 1000);
        zookeeper = CuratorFrameworkFactory.newClient(
                System.getenv("DTS_ZOOKEEPER"), sessionMs, sessionMs, new RetryOneTime(100));
        zookeeper.start();

        while (true) {
            // Step 2.4: only the leader works. After an interruption, it leaves the election and enters it again.
            try (LeaderLatch election = new LeaderLatch(zookeeper, "/scheduler/election")) {
                election.start();
                election.await();
                lead(election);
            } catch (KeeperException | JedisException error) {
                System.out.println("not leading: " + error);
                Thread.sleep(200);
            }
        }
    }

    static void lead(LeaderLatch election) throws Exception {
        // The number at the end of its election node is higher than that of every leader before.
        String node = election.getLastPathIsLeader();
        long term = Long.parseLong(node.substring(node.length() - 10));
        try (Jedis redis = new Jedis(URI.create(System.getenv("DTS_REDIS_URL")), 5000)) {
            while (election.hasLeadership()) {
                takeBack(redis, term);
                assign(redis, term);
                Thread.sleep(50);
            }
        }
    }

    // Step 2.2: gives out all tasks that are waiting.
    static void assign(Jedis redis, long term) throws Exception {
        for (List<String> live = liveAgents(); !live.isEmpty(); live = liveAgents()) {
            String agent = live.get(RANDOM.nextInt(live.size()));
            if (!move(redis, term, TASKS, AGENT_QUEUE + agent, "LEFT")) {
                return;
            }
        }
    }

    // Step 2.3: puts the tasks of dead agents back where they are taken next.
    static void takeBack(Jedis redis, long term) throws Exception {
        // In this order: an agent that registers in between counts as alive. With many keys, use SCAN.
        Set<String> queues = redis.keys(AGENT_QUEUE + "*");
        List<String> live = liveAgents();
        for (String queue : queues) {
            if (!live.contains(queue.substring(AGENT_QUEUE.length()))) {
                while (move(redis, term, queue, TASKS, "RIGHT")) {
                    System.out.println("took a task back from " + queue);
                }
            }
        }
    }

    static List<String> liveAgents() throws Exception {
        try {
            return zookeeper.getChildren().forPath("/live-agents");
        } catch (KeeperException.NoNodeException noAgentSoFar) {
            return List.of();
        }
    }

    // Returns whether there was a message to move. Throws JedisException if a newer leader was here.
    static boolean move(Jedis redis, long term, String from, String to, String end) {
        return redis.eval(MOVE, List.of("scheduler:term", from, to), List.of(Long.toString(term), end)) != null;
    }
}
