"""Switches off each safety check of joined agents, `wait` and the sandbox, one at a time. A test must fail then.

python -m tests.stage5.agents.joined.guards          or with words from their names, to try only these
"""

from tests.stage1.guards import guards_command, tested_by

OUTAGE, BOOTS = "stage5_ops/agents/unreachable/agent/outage.py", "stage5_ops/agents/unreachable/agent/boots.py"
WAIT, GATEWAY = "stage5_ops/agents/unreachable/scripts/wait.lua", "stage5_ops/agents/gateway"
SANDBOX, EXCHANGE = "stage5_ops/agents/sandbox", "stage5_ops/agents/joined/exchange.py"


GUARDS = (
    *tested_by(
        "stage5/agents/unreachable/agent/test_outage.py",
        ("other tasks end when the lease does", OUTAGE, "sorted(self._others, key=", "sorted((), key="),
        ("other tasks count as lost", OUTAGE, "if lost and result.reason is Reason.FENCED:", "if False:"),
        ("the fence keeps the lease's deadline for other tasks", OUTAGE, "if not self._others and (", "if ("),
        ("the fence has the limit of wait tasks", OUTAGE, "min(self._limits.values(), default=math.inf)", "math.inf"),
        ("no task starts in an outage", OUTAGE, "return not self._outage and self._asked", "return self._asked"),
        ("a grant from before an outage is void", OUTAGE, " and self._asked[1] == self._losses", ""),
        ("the limit counts from the request", OUTAGE, "self._asked[0] + run_limit", "self._now() + run_limit"),
        ("a suspension counts", OUTAGE, "if slept > SHORTEST_SUSPENSION:", "if False:"),
        ("an attempt that was given up is stopped", OUTAGE, "for running in given_up:", "for running in ():"),
    ),
    *tested_by(
        "stage5/agents/unreachable/agent/test_boot_records.py",
        ("a live boot is not proved dead", BOOTS, "if not _unlocked(file.fileno()):", "if False:"),
        ("a copied record proves nothing", BOOTS, "record.inode == os.fstat(file.fileno()).st_ino", "True"),
        ("another machine proves nothing", BOOTS, "here.machine and record.machine == here.machine", "True"),
        ("another container proves nothing", BOOTS, " or record.namespace != here.namespace", ""),
        ("only empty control groups prove an end", BOOTS, "any(map(_has_attempts, groups))", "False"),
        ("only a certain fence proves an end", BOOTS, " and fenced.proof.certain", ""),
    ),
    *tested_by(
        "stage5/agents/unreachable/test_store.py",
        (
            "a wait attempt is not taken back",
            "common/store/scripts/hooks.lua",
            "task.status == 'RUNNING' and task.onAgentLost == 'wait'",
            "false",
        ),
        ("the store waits until the bound", WAIT, "elseif bound <= Time.now then", "elseif true then"),
        ("the bound has a margin", WAIT, "math.ceil(limit * 1001) + 15000", "math.ceil(limit * 1000)"),
        (
            "a repeated grant counts anew",
            "common/store/scripts/start.lua",
            "Hooks.started.task(task, agent.name)",
            "Hooks.started.task(answer == 'OK' and task or {}, agent.name)",
        ),
        ("the store accepts only a certain proof", WAIT, " and proof.certain ~= false", ""),
        ("a result on disk is awaited", WAIT, "if other == id then", "if false then"),
    ),
    *tested_by(
        "stage5/agents/unreachable/test_lost.py",
        (
            "a connected agent can't be declared lost",
            "stage5_ops/agents/unreachable/scripts/declare_lost.lua",
            "if redis.call('EXISTS', lease) == 1 and",
            "if false and",
        ),
        ("the new boot is spared", "stage5_ops/agents/unreachable/scripts/declare_lost.lua", " and boot ~= spared", ""),
        ("a declaration counts for one attempt", WAIT, "'unreachableSince', 'declaredLostBy')", "'unreachableSince')"),
    ),
    *tested_by(
        "stage5/agents/gateway/test_leases.py",
        ("a revoked agent is refused", f"{GATEWAY}/operations.py", "if who.revoked:", "if False:"),
        (
            "only a proof replaces a lease",
            f"{GATEWAY}/scripts/take_lease.lua",
            "(joined and cjson.decode(ended_boots)[holder])",
            "joined",
        ),
        (
            "an evicted boot gets no lease",
            f"{GATEWAY}/scripts/take_lease.lua",
            "if redis.call('ZSCORE', evicted, boot) then",
            "if false then",
        ),
        (
            "no agent gets the boot id of a joined one",
            f"{GATEWAY}/scripts/take_lease.lua",
            "any_has_boot(redis.call('ZRANGEBYSCORE', by_boot, boot_score, boot_score))",
            "false",
        ),
        ("no agent gets the boot id of a direct one", f"{GATEWAY}/scripts/take_lease.lua", "not all_indexed", "false"),
        ("a poll needs the lease", f"{GATEWAY}/scripts/desired_state.lua", "if holder ~= boot then", "if false then"),
    ),
    *tested_by(
        "stage5/agents/gateway/test_attempts.py",
        ("output is only for own attempts", f"{GATEWAY}/scripts/append_output.lua", " or agent ~= by", ""),
        ("output has no gaps", f"{GATEWAY}/scripts/append_output.lua", "if offset > have then", "if false then"),
        ("output has a limit", f"{GATEWAY}/scripts/append_output.lua", "math.max(0, most - offset))", "#text)"),
    ),
    *tested_by(
        "stage5/agents/joined/test_exchange.py",
        ("a failing result blocks no start", EXCHANGE, "takes_results = False", "takes_results = True"),
    ),
    *tested_by(
        "stage5/agents/gateway/scheduling/test_scheduling.py",
        (
            "agents get one lease after an outage",
            f"{GATEWAY}/scheduling/roster_store.py",
            "max(one.renewed, self.since)",
            "one.renewed",
        ),
        (
            "one heartbeat does not prove that a task is missing",
            f"{GATEWAY}/scheduling/inventory.py",
            "beats >= MISSING_IN and since <= settled",
            "True",
        ),
        (
            "a silent agent keeps its running tasks",
            f"{GATEWAY}/scheduling/absence.py",
            "task.status is not Status.RUNNING",
            "True",
        ),
        ("strays are stopped", f"{GATEWAY}/scheduling/inventory.py", "sorted(strays & before.strays)", "[]"),
    ),
    *tested_by(
        "stage5/agents/sandbox/test_trust_check.py",
        (
            "the agent itself checks for untrusted tasks",
            f"{SANDBOX}/wiring.py",
            "if not task.trust.trusted:",
            "if False:",
        ),
    ),
    *tested_by(
        "stage5/agents/sandbox/test_commands.py::test_cwd_must_be_shown_and_files_of_dts_in_it_stay_hidden",
        (
            "a sandbox hides paths in those that it shows",
            f"{SANDBOX}/bubblewrap.py",
            "mounts.hide(self.hidden)",
            "pass",
        ),
        (
            "a sandbox hides the files in dts's settings",
            f"{SANDBOX}/paths.py",
            "*_OF_SERVICES, *paths,",
            "*_OF_SERVICES,",
        ),
    ),
    *tested_by(
        "stage5/agents/sandbox/test_agents.py::test_the_local_agent_hides_the_servers_data_in_a_directory_that_it_shows",
        (
            "a sandbox hides the server's data directory",
            "stage5_ops/hosting/server/local_agent/run.py",
            "(str(data.absolute()), *private_paths(settings))",
            "tuple(private_paths(settings))",
        ),
    ),
    *tested_by(
        "stage5/agents/sandbox/test_agents.py::test_a_direct_agent_keeps_only_untrusted_tasks_in_a_sandbox",
        ("the check of trust is built into the agent", f"{SANDBOX}/wiring.py", "if policy != RUN:", "if False:"),
    ),
    *tested_by(
        "stage5/agents/sandbox/test_workers.py",
        ("submitters share no worker", "common/executors/reuse/runner.py", "task.reuse_group, task.guest, ", ""),
        ("a worker loses no file in /tmp", "common/executors/warm/worker.py", " or self._left_files()", ""),
    ),
)

if __name__ == "__main__":
    guards_command(GUARDS)(prog_name="python -m tests.stage5.agents.joined.guards")
