"""Errors of Kafka and ZooKeeper are reported with cause, advice, and whether the request may have been carried out."""

import inspect

import pytest
from kafka import errors as kafka
from kazoo import exceptions as zookeeper

from common.domain.errors import BadMessage, DtsError, Unanswered, Unavailable, Unready
from common.queues.kafka.client.connection_errors import NoBroker
from common.queues.kafka.client.errors import kafka_errors
from common.registries.zookeeper.errors import zookeeper_errors

DEAD = kafka.KafkaConnectionError("refused")


@pytest.mark.parametrize(
    ("error", "meant", "way_out"),
    [
        (kafka.MessageSizeTooLargeError(), BadMessage, "max.message.bytes"),
        (kafka.TopicAuthorizationFailedError(), Unready, "lacks a permission"),
        (kafka.GroupAuthorizationFailedError(), Unready, "lacks a permission"),
        (kafka.SaslAuthenticationFailedError(), Unready, "DTS_KAFKA_PASSWORD"),
        (kafka.UnsupportedSaslMechanismError(), Unready, "DTS_KAFKA_MECHANISM"),
        (kafka.InvalidReplicationFactorError(), Unready, "default.replication.factor"),
        (kafka.InvalidSessionTimeoutError(), Unready, "DTS_SESSION"),
        (kafka.PolicyViolationError(), Unready, "create the topic by hand"),
        (kafka.InvalidTopicError(), Unready, "from that of another one only in"),
        (kafka.NotEnoughReplicasError(), Unanswered, "min.insync.replicas"),
        (kafka.NotEnoughReplicasAfterAppendError(), Unanswered, "min.insync.replicas"),
        (kafka.KafkaStorageError(), Unanswered, "free some space"),
        (kafka.RequestTimedOutError(), Unanswered, "did not confirm"),
        (kafka.RebalanceInProgressError(), Unavailable, "assigns the partitions"),
        (kafka.NotLeaderForPartitionError(), Unavailable, "another broker is taking over"),
        (NoBroker({"a:1": DEAD, "b:1": DEAD}), Unavailable, "is unavailable: a:1, b:1: .*refused$"),
        (NoBroker({"a:1": DEAD, "b:1": kafka.SaslAuthenticationFailedError()}), Unready, "DTS_KAFKA_PASSWORD.*a:1"),
        (kafka.KafkaConnectionError("refused"), Unavailable, "is unavailable"),
        (kafka.ClusterAuthorizationFailedError(), Unready, "dts docs security"),
        (kafka.NonEmptyGroupError(), Unready, "refuses it"),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, Exception) else "",
)
def test_an_error_of_kafka_has_its_cause(error: Exception, meant: type[DtsError], way_out: str) -> None:
    with pytest.raises(meant, match=way_out) as raised, kafka_errors():
        raise error
    assert type(raised.value) is meant


@pytest.mark.parametrize(
    ("error", "meant", "way_out"),
    [
        (zookeeper.ConnectionLoss(), Unanswered, "is unavailable"),
        (zookeeper.RequestTimeoutError(), Unanswered, "is unavailable"),
        (zookeeper.NoAuthError(), Unready, "DTS_ZOOKEEPER_AUTH"),
        (zookeeper.SessionClosedRequireSaslError(), Unready, "SASL"),
        (zookeeper.QuotaExceededError(), Unready, "setquota"),
        (zookeeper.ThrottledOpError(), Unready, "is overloaded"),
        (zookeeper.NotReadOnlyCallError(), Unready, "lost its quorum"),
        (zookeeper.MarshallingError(), Unready, "MarshallingError"),
        (zookeeper.NoNodeError(), zookeeper.NoNodeError, "^$"),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, Exception) else "",
)
def test_an_error_of_zookeeper_has_its_cause(error: Exception, meant: type[Exception], way_out: str) -> None:
    with pytest.raises(meant, match=way_out) as raised, zookeeper_errors():
        raise error
    assert type(raised.value) is meant


def test_all_errors_of_the_client_libraries_are_translated() -> None:
    for name, kind in inspect.getmembers(kafka, inspect.isclass):
        if issubclass(kind, kafka.KafkaError):
            with pytest.raises(DtsError, match="Kafka"), kafka_errors():
                raise kind(name)
