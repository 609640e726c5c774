"""Only a trusted proxy can name the address of a client."""

import pytest
from werkzeug import Client, Request, Response

from common.domain.errors import BadSetting
from stage5_ops.access.proxies import TrustedProxies


@Request.application
def echo(request: Request) -> Response:
    return Response(request.remote_addr)


@pytest.mark.parametrize(
    ("peer", "header", "address"),
    [
        ("10.0.0.9", "192.0.2.1", "192.0.2.1"),
        ("::ffff:10.0.0.9", "127.0.0.1, 2001:db8::1", "2001:db8::1"),
        ("10.0.0.9", "fe80::1%any text", "fe80::1"),
        ("10.0.0.9", "unknown", "10.0.0.9"),
        ("10.0.0.9", "", "10.0.0.9"),
        ("10.0.1.9", "192.0.2.1", "10.0.1.9"),
        ("", "192.0.2.1", ""),
    ],
)
def test_only_the_last_entry_of_a_trusted_proxy_counts(peer: str, header: str, address: str) -> None:
    client = Client(TrustedProxies(echo, ["10.0.0.0/24"]))
    assert client.get(headers={"X-Forwarded-For": header}, environ_base={"REMOTE_ADDR": peer}).text == address


@pytest.mark.parametrize("proxy", ["nginx.internal", "10.0.0.9:443", "10.0.0.9/24"])
def test_a_proxy_must_be_an_address_or_a_network(proxy: str) -> None:
    with pytest.raises(BadSetting, match="DTS_API_PROXIES"):
        TrustedProxies(echo, [proxy])
