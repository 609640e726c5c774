"""The settings that the topics of dts need, whatever the defaults of the broker are.

https://kafka.apache.org/documentation/#topicconfigs
"""

import logging
from collections.abc import Mapping, Sequence
from typing import Any

from kafka import KafkaAdminClient
from kafka.admin import ConfigResource

log = logging.getLogger("dts.queue")

NEEDED: Mapping[str, str] = {
    # Otherwise the broker compresses messages itself, and reading most formats takes another library.
    "compression.type": "producer",
    # A compacted topic refuses messages without a key, and keeps only the last report of each agent.
    "cleanup.policy": "delete",
    # Kafka refuses a message from a clock that is over an hour ahead, and deletes one from the past early.
    "message.timestamp.type": "LogAppendTime",
}


def correct_settings(admin: KafkaAdminClient, names: Sequence[str], largest: int, broker: str = "BROKER") -> None:
    """Set NEEDED on existing topics, and log a warning where Kafka does not allow that. Raises KafkaError.

    Topics without their own limit also get `largest` as the size of their largest message, in bytes.
    `broker` is the address in the command that the warning suggests.
    """
    queries = [ConfigResource("topic", name, [*NEEDED, "max.message.bytes"]) for name in names]
    # A topic whose settings we may not read is listed without any.
    found = admin.describe_configs(queries, config_filter="all").get("topic", {})
    changes = {name: wanted for name, has in found.items() if has and (wanted := _changes(has, largest))}
    if not changes:
        return
    resources = [ConfigResource("topic", name, wanted) for name, wanted in changes.items()]
    for name, answer in admin.alter_configs(resources, raise_on_unknown=False)["topic"].items():
        listed = ",".join(f"{key}={value}" for key, value in changes[name].items())
        if answer == "OK":
            log.info("set %s on the topic %s", listed, name)
        else:
            advice = f"kafka-configs.sh --bootstrap-server {broker} --alter --topic {name} --add-config {listed}"
            log.warning("dts can't change the settings of the topic %s (%s); run: %s", name, answer, advice)


def _changes(has: Mapping[str, Mapping[str, Any]], largest: int) -> dict[str, str]:
    changes = {key: value for key, value in NEEDED.items() if key in has and has[key]["value"] != value}
    limit = has.get("max.message.bytes")
    if limit and limit["config_source"] != "DYNAMIC_TOPIC_CONFIG" and int(limit["value"]) < largest:
        changes["max.message.bytes"] = str(largest)
    return changes
