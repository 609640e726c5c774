"""The settings that the topics of dts need, whatever the defaults of the broker are.

https://kafka.apache.org/documentation/#topicconfigs
"""

import logging
from collections.abc import Mapping, Sequence
from typing import Any

from kafka import KafkaAdminClient
from kafka.admin import ConfigResource

log = logging.getLogger("dts.queue")

REQUIRED_SETTINGS: Mapping[str, str] = {
    # Otherwise the broker compresses messages itself, and reading most formats takes another library.
    "compression.type": "producer",
    # A compacted topic refuses messages without a key, and keeps only the last report of each agent.
    "cleanup.policy": "delete",
    # Kafka refuses a message from a clock that is over an hour ahead, and deletes one from the past early.
    "message.timestamp.type": "LogAppendTime",
}


def correct_settings(
    admin: KafkaAdminClient, names: Sequence[str], max_message_bytes: int, broker: str = "BROKER"
) -> None:
    """Set REQUIRED_SETTINGS on existing topics, and log a warning where Kafka does not allow that. Raises KafkaError.

    Topics without their own limit also get `max_message_bytes` as the size of their largest message, in bytes.
    `broker` is the address in the command that the warning suggests.
    """
    queries = [ConfigResource("topic", name, [*REQUIRED_SETTINGS, "max.message.bytes"]) for name in names]
    # A topic whose settings we may not read is listed without any.
    settings_by_topic = admin.describe_configs(queries, config_filter="all").get("topic", {})
    changes = {}
    for name, current in settings_by_topic.items():
        needed = _needed_changes(current, max_message_bytes) if current else {}
        if needed:
            changes[name] = needed
    if changes:
        _alter_settings(admin, changes, broker)


def size_limit(retention_bytes: int) -> dict[str, int]:
    """Return the settings that limit each partition to about this size; none for 0."""
    if not retention_bytes:
        return {}
    # Kafka deletes whole segments, so a partition exceeds its limit by up to one segment.
    return {"retention.bytes": retention_bytes, "segment.bytes": retention_bytes // 8}


def add_size_limit(admin: KafkaAdminClient, name: str, wanted: Mapping[str, Any], broker: str) -> None:
    """Add a size limit to a topic that an earlier version of dts created without one. Raises KafkaError.

    `wanted` are the settings of a new topic. A limit deletes messages. So the topic is not changed if somebody else
    manages it, or has set its retention time or one of its size settings.
    """
    query = ConfigResource("topic", name, list(wanted))
    current = admin.describe_configs([query], config_filter="all").get("topic", {}).get(name, {})
    set_on_topic = {
        key: setting["value"] for key, setting in current.items() if setting["config_source"] == "DYNAMIC_TOPIC_CONFIG"
    }
    size_settings = {key: str(value) for key, value in size_limit(wanted["retention.bytes"]).items()}
    has_our_retention = all(set_on_topic.get(key) == str(wanted[key]) for key in ("retention.ms", "segment.ms"))
    is_unlimited = current.get("retention.bytes", {}).get("value") == "-1"
    if not has_our_retention or not is_unlimited or set_on_topic.keys() & size_settings.keys():
        return
    if all(map(is_replaceable, admin.describe_topics([name]))):
        _alter_settings(admin, {name: size_settings}, broker)


def is_replaceable(description: Mapping[str, Any]) -> bool:
    """Return whether our user may delete and create this topic. If not, somebody else manages it."""
    permissions = description.get("authorized_operations")
    # Not every server reports permissions.
    return not permissions or {"CREATE", "DELETE"} <= set(permissions)


def _alter_settings(admin: KafkaAdminClient, changes: Mapping[str, dict[str, str]], broker: str) -> None:
    resources = [ConfigResource("topic", name, wanted) for name, wanted in changes.items()]
    for name, reply in admin.alter_configs(resources, raise_on_unknown=False)["topic"].items():
        listed = ",".join(f"{key}={value}" for key, value in changes[name].items())
        if reply == "OK":
            log.info("set %s on the topic %s", listed, name)
        else:
            advice = f"kafka-configs.sh --bootstrap-server {broker} --alter --topic {name} --add-config {listed}"
            log.warning("dts can't change the settings of the topic %s (%s); run: %s", name, reply, advice)


def _needed_changes(current: Mapping[str, Mapping[str, Any]], max_message_bytes: int) -> dict[str, str]:
    """Return the settings that a topic with these current ones must get. A size limit set on the topic stays."""
    changes = {
        key: value for key, value in REQUIRED_SETTINGS.items() if key in current and current[key]["value"] != value
    }
    limit = current.get("max.message.bytes")
    if limit and limit["config_source"] != "DYNAMIC_TOPIC_CONFIG" and int(limit["value"]) < max_message_bytes:
        changes["max.message.bytes"] = str(max_message_bytes)
    return changes
