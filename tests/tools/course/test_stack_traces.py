"""Of a program's stack trace, a student sees the errors, and where they happened in their own code."""

from pathlib import Path

import pytest

from dts_tools.course.programs import Program

EXCEPTION = "org.springframework.data.redis.RedisConnectionFailureException: Unable to connect to Redis"
CAUSE = "Caused by: java.net.ConnectException: Connection refused"


def printed(folder: Path, lines: list[str]) -> list[str]:
    log = folder / "log"
    log.write_text("\n".join(lines))
    return Program("api-1", "", folder, {}, log, lines=[]).printed()


@pytest.mark.parametrize(
    "frame",
    [
        "\tat redis.clients.jedis.Jedis.get(Jedis.java:31)",
        "\tat org.springframework.boot.SpringApplication.run(SpringApplication.java:335) ~[spring-boot-3.3.jar!/:3.3]",
        "\tat io.lettuce.core.RedisClient.connect(RedisClient.java:12) [lettuce-core.jar:6.3]",
        "\tat java.base/java.lang.Thread.run(Thread.java:840) [na:na]",
        "\tat java.base/sun.nio.ch.Net.pollConnect(Native Method)",
        "\tat java.base/sun.nio.ch.Net.pollConnect(Native Method) ~[na:na]",
        "\tat jdk.proxy2/jdk.proxy2.$Proxy61.hSet(Unknown Source) ~[?:?]",
        "\tat course.Api$$SpringCGLIB$$0.submit(<generated>) ~[classes/:na]",
        "\t... 12 common frames omitted",
        "\t... 12 more",
        "    at Socket.emit (node:events:518:28)",
    ],
)
def test_the_exception_and_its_cause_are_shown(tmp_path: Path, frame: str) -> None:
    assert printed(tmp_path, [EXCEPTION, *[frame] * 9, CAUSE, *[frame] * 9]) == [EXCEPTION, CAUSE]


@pytest.mark.parametrize(
    "own",
    [
        "\tat Agent.main(Agent.java:8)",
        "\tat api.App.<init>(App.java:5) ~[!/:1.0]",
        "\tat Agent.<clinit>(Agent.java:8)",
        "\tat com.example.Api.lambda$submit$0(Api.java:31) ~[classes/:na]",
        "\tat org.example.Api.submit(Api.java:31) [classes/:na]",
    ],
)
def test_each_exception_is_shown_with_its_first_frame_in_the_students_code(tmp_path: Path, own: str) -> None:
    frames = [
        "\tat java.base/java.net.URI.create(URI.java:904)",
        "\tat com.google.gson.Gson.fromJson(Gson.java:1227)",
        own,
        "\tat Main.main(Main.java:3)",
    ]
    shown = own.replace("\t", "  ")
    assert printed(tmp_path, [EXCEPTION, *frames, CAUSE, *frames]) == [EXCEPTION, shown, CAUSE, shown]


def test_a_sentence_that_begins_like_a_frame_is_shown(tmp_path: Path) -> None:
    lines = ["invalid task:", "  at least one field is missing (content)"]
    assert printed(tmp_path, lines) == lines
