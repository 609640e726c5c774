"""An idle RPC connection whose packets are dropped."""

import subprocess
import sys

import pytest

STORY = """
import subprocess, threading
from common.clock import SystemClock
from common.rpc.connections import RpcConnection
from common.rpc.server import RpcServer
from dts_tools.lab.until import until

subprocess.run("ip link set lo up".split(), check=True)
server = RpcServer("127.0.0.1:0", "secret", "service", {"who": lambda _: "me"}, SystemClock())
threading.Thread(target=server.step, daemon=True).start()
client = RpcConnection(server.address, "secret", "service", 30)
assert client.call("who", {}, 30) == "me"

subprocess.run("iptables -A INPUT -j DROP".split(), check=True)
until(lambda: threading.active_count() == 1, 30, what="the server to end the connection's thread")
until(lambda: not client.usable, 30, what="the client to give the connection up")
"""


@pytest.mark.needs("root", "ip", "iptables")
def test_both_ends_give_the_connection_up() -> None:
    subprocess.run(["unshare", "--net", sys.executable, "-c", STORY], check=True)
