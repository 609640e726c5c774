"""The providers of RPC services in the registry, in Dubbo's layout: /dts/<service>/providers/<url-encoded address>.

https://cn.dubbo.apache.org/en/docs/v2.7/user/references/registry/zookeeper/
"""

from collections.abc import Mapping
from urllib.parse import quote, unquote

from common.contracts import MemberInfo, Registration, Registry

SCHEME = "rpc://"
TASK_MANAGER = "task-manager"
"""The service of task-managers."""


def provider_group(service: str) -> str:
    """Return the registry group of a service's providers."""
    return f"dts/{service}/providers"


def register_provider(registry: Registry, service: str, address: str, info: MemberInfo) -> Registration:
    """Register a provider of `service` at "host:port". `info` has its `boot`."""
    return registry.register(provider_group(service), quote(f"{SCHEME}{address}", safe=""), info)


def provider_addresses(members: Mapping[str, MemberInfo]) -> list[str]:
    """Return the addresses of the providers, in their order. Invalid ones are left out."""
    urls = sorted(unquote(member) for member in members)
    return [url.removeprefix(SCHEME) for url in urls if url.startswith(SCHEME) and ":" in url.removeprefix(SCHEME)]
