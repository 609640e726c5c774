"""Explains why a connection to a broker has failed."""

import ssl
from collections.abc import Mapping

from kafka.errors import InvalidReceiveError, KafkaConnectionError, KafkaTimeoutError

from dts_client.tls import EXPIRED, NOT_YET_VALID, WRONG_ADDRESS, WRONG_HOST, cert_file_problem


class NoBroker(KafkaTimeoutError):  # type: ignore[misc]  # kafka-python has no types
    """A client can connect to no broker. `errors` has the error of the connection to each host:port."""

    def __init__(self, errors: Mapping[str, Exception]) -> None:
        super().__init__(errors)
        self.errors = errors


def tls_advice(error: Exception) -> str:
    """Return the cause and the remedy if one side has refused the other's certificate; otherwise ''."""
    cause = _cause_of(error)
    if isinstance(cause, ssl.SSLCertVerificationError):
        if cause.verify_code in (WRONG_HOST, WRONG_ADDRESS):
            return "its certificate is for other host names; use one of those in DTS_KAFKA and advertised.listeners"
        if cause.verify_code in (EXPIRED, NOT_YET_VALID):
            return "its certificate is not valid now; check the clocks, and renew it"
        return cert_file_problem(cause) or "its certificate is not trusted; set DTS_KAFKA_CA to the file of its CA"
    if isinstance(cause, ssl.SSLError) and "_ALERT_" in (cause.reason or ""):
        return "it refuses the handshake; check DTS_KAFKA_CERTIFICATE and DTS_KAFKA_KEY"
    return ""


def was_closed_by_broker(error: Exception) -> bool:
    """Return whether the broker has accepted the connection, and closed it without an explanation.

    It does that if only one side uses TLS, or if it expects a login or a client certificate.
    """
    if isinstance(_cause_of(error), (ssl.SSLError, ConnectionResetError, BrokenPipeError)):
        return True
    # A broker that expects TLS first sends a TLS alert, which a client without TLS takes for a far too long reply.
    if isinstance(error, InvalidReceiveError):
        return True
    # kafka-python has no class for this.
    return isinstance(error, KafkaConnectionError) and error.args == ("socket disconnected",)


def _cause_of(error: Exception) -> BaseException | None:
    """Return the socket's error. kafka-python passes it as an argument, or raises its own while it handles it."""
    return next((arg for arg in error.args if isinstance(arg, OSError)), error.__context__)
