"""Client options for TLS and authentication with Kafka, from the settings."""

import socket
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from common.settings import Settings
from common.tls import Tls, connection_context


def kafka_access(settings: Settings) -> Mapping[str, Any]:
    """Return the options for KafkaConnections; empty if nothing is set."""
    options: dict[str, Any] = {"security_protocol": settings.kafka_security}
    if "SASL" in settings.kafka_security:
        options |= {
            "sasl_mechanism": settings.kafka_mechanism,
            "sasl_plain_username": settings.kafka_user,
            "sasl_plain_password": settings.kafka_password,
        }
    if "SSL" in settings.kafka_security:
        options["ssl_context"] = _ContextPerConnection(settings.tls("kafka"))
    return options


@dataclass(frozen=True, slots=True)
class _ContextPerConnection:
    """Acts as the client's SSLContext. It reads the files for each connection, so renewed ones need no restart."""

    files: Tls

    def wrap_socket(self, sock: socket.socket, **options: Any) -> ssl.SSLSocket:
        context = connection_context(self.files.ca, "DTS_KAFKA_CA")
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        if self.files.certificate:
            context.load_cert_chain(self.files.certificate, self.files.key)
        return context.wrap_socket(sock, **options)
