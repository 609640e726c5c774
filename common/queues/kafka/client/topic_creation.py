"""Creates topics, without the optional settings that a broker's policy forbids."""

import logging
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kafka import KafkaAdminClient, errors
from kafka.errors import KafkaError

from common.domain.errors import Unready
from common.queues.kafka.client.errors import translate_error

log = logging.getLogger("dts.queue")

TopicOptions = Mapping[str, Any]
"""The options with which Kafka's admin client creates a topic."""

OMISSIONS = ((), ("segment.bytes",), ("segment.ms",), ("segment.bytes", "segment.ms"))
"""The settings that each try leaves out. Without them, Kafka only deletes old messages later."""
_FORBIDDEN_SETTINGS = (errors.PolicyViolationError, errors.InvalidConfigurationError)


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why Kafka does not create a topic."""

    reason: str
    command: str = ""
    """If only our user is refused: the command with which another user can create the topic."""

    def explain(self, topic: str) -> str:
        """Return the reason and the remedy."""
        if not self.command:
            return f"the topic {topic} can't be created: {self.reason}"
        return (
            f"Kafka refuses to create the topic {topic}: {self.reason}. Grant it, or run: {self.command}. "
            "If the topic exists, grant Read and Write on it"
        )


def create_topics(
    admin: KafkaAdminClient, topics: Mapping[str, TopicOptions], broker: str, *, validate_only: bool = False
) -> dict[str, Refusal]:
    """Create topics under these names, and return those that Kafka refuses. Raises KafkaError if it is unavailable.

    `broker` is the address for the commands. With `validate_only`, Kafka gives the same answers, but creates nothing.
    """
    refusals = {}
    for name, error in _try_omissions(admin, topics, validate_only).items():
        translated = translate_error(error)
        if isinstance(error, errors.AuthorizationError):
            command = _create_command(name, topics[name], broker)
            refusals[name] = Refusal("the user lacks the permission Create", command)
        elif isinstance(translated, Unready):
            refusals[name] = Refusal(str(translated))
        else:
            raise error
    return refusals


def _try_omissions(
    admin: KafkaAdminClient, topics: Mapping[str, TopicOptions], validate_only: bool
) -> dict[str, KafkaError]:
    """Request each topic until its settings are accepted. Returns the last error of each topic that failed."""
    refusals: dict[str, KafkaError] = {}
    remaining = list(topics)
    for omitted in OMISSIONS:
        if not remaining:
            break
        wanted = {name: _without(topics[name], omitted) for name in remaining}
        replies = admin.create_topics(wanted, validate_only=validate_only, raise_errors=False)
        for reply in replies["topics"]:
            name = reply["name"]
            earlier_refusal = refusals.pop(name, None)
            error = errors.for_code(reply["error_code"])
            if error not in (errors.NoError, errors.TopicAlreadyExistsError):
                refusals[name] = error(reply.get("error_message") or "not created")
            elif earlier_refusal and not validate_only:
                text = "the topic %s was created without %s, so Kafka may keep its messages longer: %s"
                log.warning(text, name, " and ".join(omitted), earlier_refusal)
        remaining = [name for name, error in refusals.items() if isinstance(error, _FORBIDDEN_SETTINGS)]
    return {name: refusals[name] for name in topics if name in refusals}


def _without(options: TopicOptions, omitted: tuple[str, ...]) -> TopicOptions:
    configs = {key: value for key, value in options["configs"].items() if key not in omitted}
    return {**options, "configs": configs}


def _create_command(name: str, options: TopicOptions, broker: str) -> str:
    configs = " ".join(f"--config {key}={value}" for key, value in options["configs"].items())
    create = f"--create --topic {name} --partitions {options['num_partitions']}"
    return f"`kafka-topics.sh --bootstrap-server {broker} {create} {configs}`"
