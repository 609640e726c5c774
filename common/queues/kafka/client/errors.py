"""Translates the errors of Kafka to errors of dts, by a table.

https://kafka.apache.org/protocol#protocol_error_codes
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from kafka import errors
from kafka.errors import KafkaError

from common.domain.errors import BadMessage, DtsError, Unanswered, Unavailable, Unready
from common.queues.kafka.client.connection_errors import NoBroker, tls_advice, was_closed_by_broker


@dataclass(frozen=True, slots=True)
class ErrorRule:
    """The meaning of some errors of Kafka."""

    kinds: tuple[type[KafkaError], ...]
    error: type[DtsError]
    """The error that dts raises. Unanswered means that the message may have been stored."""
    text: str
    """The cause and what to do, for the operator."""


_UNAVAILABLE, _REFUSES, _DOUBTFUL = "Kafka is unavailable", "Kafka refuses it", "Kafka did not confirm"

ERROR_TABLE: Sequence[ErrorRule] = (
    ErrorRule(
        (errors.MessageSizeTooLargeError, errors.RecordListTooLargeError),
        BadMessage,
        "the message is too large for Kafka; the limit is its topic's max.message.bytes",
    ),
    ErrorRule((errors.InvalidRecordError,), BadMessage, "Kafka does not accept the message"),
    ErrorRule(
        (errors.UnsupportedCodecError,),
        Unready,
        "Kafka has compressed messages in a format that dts can't read, as its compression.type says; to read them, "
        "run pip install 'kafka-python[lz4,snappy,zstd]' where dts is installed, and restart this process",
    ),
    ErrorRule(
        (errors.AuthorizationError,),
        Unready,
        f"{_REFUSES}: the user lacks a permission; `dts docs security` lists those that dts needs",
    ),
    ErrorRule(
        (errors.SaslAuthenticationFailedError,),
        Unready,
        f"{_REFUSES}: wrong user or password; check DTS_KAFKA_USER and DTS_KAFKA_PASSWORD",
    ),
    ErrorRule(
        (errors.UnsupportedSaslMechanismError, errors.IllegalSaslStateError, errors.SecurityDisabledError),
        Unready,
        f"{_REFUSES}: it requires another kind of login; check DTS_KAFKA_SECURITY and DTS_KAFKA_MECHANISM",
    ),
    ErrorRule(
        (errors.InvalidReplicationFactorError,),
        Unready,
        f"{_REFUSES}: its default.replication.factor is larger than the number of brokers; start more, or lower it",
    ),
    ErrorRule(
        (errors.InvalidSessionTimeoutError,),
        Unready,
        f"{_REFUSES}: DTS_SESSION is not within its group.min.session.timeout.ms and group.max.session.timeout.ms",
    ),
    ErrorRule(
        (errors.PolicyViolationError, errors.InvalidConfigurationError, errors.InvalidPartitionsError),
        Unready,
        f"{_REFUSES}: its policy forbids the settings of this topic; allow them, or create the topic by hand",
    ),
    ErrorRule(
        (errors.InvalidTopicError,),
        Unready,
        f"{_REFUSES}: the name of the topic is invalid, or differs from that of another one only in '.' and '_'",
    ),
    ErrorRule((errors.TopicDeletionDisabledError,), Unready, f"{_REFUSES}: its delete.topic.enable is false"),
    ErrorRule((errors.UnsupportedVersionError,), Unready, f"{_REFUSES}: it is too old; dts needs Kafka 3.5 or newer"),
    ErrorRule((errors.GroupMaxSizeReachedError,), Unready, f"{_REFUSES}: its group.max.size allows no more managers"),
    ErrorRule(
        (errors.OffsetMetadataTooLargeError,),
        Unready,
        f"{_REFUSES}: the metadata of an offset is larger than its offset.metadata.max.bytes",
    ),
    ErrorRule(
        (errors.ThrottlingQuotaExceededError, errors.QuotaViolationError),
        Unready,
        f"{_REFUSES} now: a quota is exceeded; wait, or raise it",
    ),
    ErrorRule(
        (errors.KafkaStorageError, errors.LogDirNotFoundError),
        Unanswered,
        f"{_DOUBTFUL}: a broker's disk is full or broken; free some space there",
    ),
    ErrorRule(
        (errors.NotEnoughReplicasError, errors.NotEnoughReplicasAfterAppendError),
        Unanswered,
        f"{_DOUBTFUL}: fewer replicas are in sync than min.insync.replicas requires; start the missing brokers",
    ),
    ErrorRule(
        (errors.RequestTimedOutError, errors.UnknownError, errors.DuplicateSequenceNumberError), Unanswered, _DOUBTFUL
    ),
    ErrorRule(
        (
            errors.RebalanceInProgressError,
            errors.CommitFailedError,
            errors.IllegalGenerationError,
            errors.UnknownMemberIdError,
        ),
        Unavailable,
        "Kafka accepts no acknowledgements while it assigns the partitions of the topic again",
    ),
    ErrorRule(
        (
            errors.LeaderNotAvailableError,
            errors.NotLeaderForPartitionError,
            errors.CoordinatorLoadInProgressError,
            errors.CoordinatorNotAvailableError,
            errors.NotCoordinatorError,
            errors.NotControllerError,
        ),
        Unavailable,
        f"{_UNAVAILABLE}: another broker is taking over; that ends by itself",
    ),
)
"""The first match counts. Other answers of a broker are refusals, and other errors mean that it is unavailable."""


@contextmanager
def kafka_errors() -> Iterator[None]:
    """Convert kafka-python's errors to errors of dts."""
    try:
        yield
    except KafkaError as error:
        raise translate_error(error) from error


def raise_group_error(text: str | None) -> None:
    """Raise the KafkaError that `describe_groups` returns as a text, unless the group was never used."""
    if not text:
        return
    code = re.match(r"\[Error (-?\d+)]", text)
    error = errors.for_code(int(code[1])) if code else KafkaError
    if error is not errors.GroupIdNotFoundError:
        raise error("the members of a consumer group are unknown")


def translate_error(error: KafkaError) -> DtsError:
    """Return the matching error of dts."""
    if isinstance(error, NoBroker):
        return _translate_connection_errors(error.errors)
    return _translate(error, _text_of(error))


def _translate_connection_errors(errors_by_address: Mapping[str, Exception]) -> DtsError:
    """Return the error for brokers that all failed. A refusal explains more than a dead broker does, so it wins."""
    addresses_by_text: dict[str, list[str]] = {}
    for address, error in sorted(errors_by_address.items()):
        addresses_by_text.setdefault(_text_of(error), []).append(address)
    words = "; ".join(f"{', '.join(addresses)}: {text}" for text, addresses in addresses_by_text.items())
    for error in errors_by_address.values():
        translated = _translate(error, words)
        if isinstance(translated, Unready):
            return translated
    if any(map(was_closed_by_broker, errors_by_address.values())):
        text = (
            "it closes the connection, and its log says why. "
            "Check DTS_KAFKA_SECURITY and the port, and whether it requires DTS_KAFKA_CERTIFICATE"
        )
        return Unavailable(f"{_UNAVAILABLE}: {text}: {words}")
    return Unavailable(f"{_UNAVAILABLE}: {words or 'no broker is connected'}")


def _translate(error: Exception, words: str) -> DtsError:
    """`words` end the message."""
    for meaning in ERROR_TABLE:
        if isinstance(error, meaning.kinds):
            return meaning.error(f"{meaning.text}: {words}")
    if advice := tls_advice(error):
        return Unready(f"no TLS connection to Kafka: {advice}: {words}")
    if isinstance(error, errors.BrokerResponseError) and not error.retriable:
        return Unready(f"{_REFUSES}: {words}")
    return Unavailable(f"{_UNAVAILABLE}: {words}")


def _text_of(error: Exception) -> str:
    return " ".join(str(error).split()) or type(error).__name__
