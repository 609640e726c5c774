"""The commands that a learner types while a tiny version runs."""

import json
import shlex
import subprocess
from collections.abc import Callable
from functools import partial
from urllib.parse import quote

from dts_tools.tiny import clients
from dts_tools.tiny.playground import Mistake, Playground
from dts_tools.tiny.process import spawn

EVERYWHERE = ("ps", "kill", "start", "freeze", "thaw", "!", "env", "help", "quit")
NEEDS_ARGUMENT = ("submit", "push", "send", "post", "get", "!", "kill", "start", "freeze", "thaw")
TASKS = "/api/v1/tasks"
SHELL_LIMIT = 10


class Prompt:
    """Carries out commands. Each returns the text to print."""

    def __init__(self, playground: Playground) -> None:
        self._playground, self._texts, self._settings = playground, playground.texts, playground.settings
        self._offered = ("submit", "tasks", *playground.version.commands, *EVERYWHERE)
        self._commands: dict[str, Callable[..., str]] = {
            **{verb: partial(self._change, verb) for verb in ("kill", "start", "freeze", "thaw")},
            "submit": self._submit,
            "push": self._push,
            "send": self._send,
            "post": self._post,
            "get": self._get,
            "tasks": self._tasks,
            "nodes": self._nodes,
            "topics": self._topics,
            "ps": self._ps,
            "!": self._shell,
            "env": self.by_hand,
            "help": self.help,
        }

    def run(self) -> None:
        """Read and answer commands until `quit` or the end of the input."""
        screen = self._playground.screen
        while True:
            try:
                line = screen.ask().strip()
            except EOFError:
                return
            if line in ("quit", "exit"):
                return
            try:
                answer = line and self.answer(line)
            except Mistake as mistake:
                answer = str(mistake)
            if answer:
                screen.say(answer)

    def answer(self, line: str) -> str:
        """Carry out one command. Raises Mistake."""
        verb, _, argument = (f"! {line[1:]}" if line.startswith("!") else line).partition(" ")
        argument = argument.strip()
        if verb not in self._offered:
            raise Mistake(self._texts("mistake.command", verb=verb))
        if bool(argument) != (verb in NEEDS_ARGUMENT):
            raise Mistake(self._texts("mistake.usage", usage=self._usage(verb)))
        try:
            return self._commands[verb](argument) if argument else self._commands[verb]()
        except Mistake:
            raise
        except Exception as error:  # each library has its own errors for a server that the learner has killed
            raise Mistake(self._texts("mistake.failed", verb=verb, error=f"{type(error).__name__}: {error}")) from error

    def help(self) -> str:
        return "\n".join(f"  {self._usage(verb)}" for verb in self._offered)

    def by_hand(self) -> str:
        """Return the commands that run each process in a terminal of its own."""
        playground = self._playground
        first = f"  . {shlex.quote(str(playground.settings_file))}"
        commands = (["python", "-m", one.module, *playground.arguments(one)] for one in playground.version.programs)
        programs = [f"  {shlex.join(command)}" for command in commands]
        return "\n".join((self._texts("by-hand.first"), first, self._texts("by-hand.then"), *programs))

    def _usage(self, verb: str) -> str:
        return self._texts(f"help.{'shell' if verb == '!' else verb}")

    def _change(self, verb: str, name: str) -> str:
        self._playground.change(verb, name)
        return ""

    def _submit(self, content: str) -> str:
        if "post" in self._offered:
            return self._post(json.dumps({"content": content}, ensure_ascii=False))
        with clients.redis_of(self._settings) as redis:
            return self._push(clients.new_task(redis, content))

    def _push(self, text: str) -> str:
        self._playground.screen.say(f"LPUSH {clients.QUEUE} {text}")
        with clients.redis_of(self._settings) as redis:
            redis.lpush(clients.QUEUE, text)
        return ""

    def _post(self, body: str) -> str:
        self._playground.screen.say(f"POST {TASKS} {body}")
        return clients.request(self._settings, "POST", TASKS, body)

    def _get(self, task_id: str) -> str:
        return clients.request(self._settings, "GET", f"{TASKS}/{quote(task_id, safe='')}")

    def _send(self, argument: str) -> str:
        topic, _, text = argument.partition(" ")
        if not text:
            raise Mistake(self._texts("mistake.usage", usage=self._usage("send")))
        self._require("kafka")
        if clients.send(self._settings, topic, text) is None:
            raise Mistake(self._texts("mistake.topic", topic=topic))
        return ""

    def _tasks(self) -> str:
        with clients.redis_of(self._settings) as redis:
            found = clients.tasks(redis)
        return "\n".join(f"{name}  {self._place(place)}" for name, place in found.items()) or self._texts("none")

    def _place(self, place: str) -> str:
        return self._texts("waits", queue=place) if place.startswith("queue:") else place or self._texts("nowhere")

    def _nodes(self) -> str:
        self._require("zookeeper")
        return "\n".join(clients.nodes(self._settings)) or self._texts("none")

    def _topics(self) -> str:
        self._require("kafka")
        return "\n".join(clients.topics(self._settings)) or self._texts("none")

    def _ps(self) -> str:
        states = self._playground.states()
        return "\n".join(f"{name:<12} {self._texts(f'state.{state}')}" for name, state in states.items())

    def _shell(self, command: str) -> str:
        with spawn(["sh", "-c", command], self._playground.folder, self._playground.environment) as child:
            # `communicate` would close the input, and so kill the command at once.
            lifeline, child.stdin = child.stdin, None
            try:
                return child.communicate(timeout=SHELL_LIMIT)[0].decode(errors="replace").rstrip()
            except subprocess.TimeoutExpired:
                raise Mistake(self._texts("mistake.slow", seconds=SHELL_LIMIT)) from None
            finally:
                if lifeline:
                    lifeline.close()

    def _require(self, server: str) -> None:
        """Fail at once where a client would retry for half a minute."""
        if (state := self._playground.states()[server]) != "running":
            verb = "thaw" if state == "frozen" else "start"
            raise Mistake(self._texts("mistake.server", name=server, verb=verb, state=self._texts(f"state.{state}")))
