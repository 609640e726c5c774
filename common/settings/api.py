"""RPC, the REST API and the console, with their keys and logins."""

from pathlib import Path

from pydantic import ByteSize, Field


class ApiSettings:
    """A part of `Settings`."""

    rpc_listen: str = Field(
        "127.0.0.1:0", description="the address on which a task-manager serves RPC; port 0 takes a free one"
    )
    rpc_advertise: str = Field(
        "", description="the address for its clients, like manager-1.internal:7000; if unset, the one it listens on"
    )
    rpc_secret: str = Field(
        "", repr=False, description="the shared secret of task-managers, task-apis and agents; no default"
    )
    rpc_ca: Path | None = Field(
        None,
        description="PEM file of the CA certificates for RPC, used by clients and task-managers; turns TLS on",
    )
    rpc_certificate: Path | None = Field(
        None, description="PEM file of this process' certificate for RPC; with it, a task-manager accepts only TLS"
    )
    rpc_key: Path | None = Field(None, description="PEM file of that certificate's key, without a password")
    rpc_timeout: float = Field(5.0, gt=0, le=600, description="the time limit for an RPC call")
    private_networks: tuple[str, ...] = Field(
        (),
        description="addresses or networks whose traffic nobody else can read, like a bridge of containers, "
        "comma-separated; secrets may cross them without TLS",
    )
    secret_keys: Path | None = Field(
        None,
        description="the task-managers' file with the keys that encrypt secrets; `dts server` makes its own",
    )
    api_listen: str = Field(
        "127.0.0.1:8080", description="the address on which the REST API is served; port 0 takes a free one"
    )
    api_url: str = Field("", description="the API's URL for clients, like http://127.0.0.1:8080")
    api_url_for_tasks: str = Field(
        "", description="the API's URL for tasks with `submits`, on a direct agent or a server's own agent"
    )
    api_token: str = Field("", repr=False, description="a client's token for the API")
    api_tokens: Path | None = Field(
        None,
        description="the API's token file, written by `dts token add`; changes apply without a restart",
    )
    api_require_token: bool = Field(
        False, description="whether the API of stage 4 requires a token even if none exists; stage 5 always does"
    )
    api_certificate: Path | None = Field(
        None, description="PEM file of the API's certificate; turns HTTPS on; changes apply without a restart"
    )
    api_key: Path | None = Field(None, description="PEM file of that certificate's key, without a password")
    api_ca: Path | None = Field(
        None, description="PEM file of the CA certificates that a client trusts for the API; the machine's if unset"
    )
    api_behind_proxy: bool = Field(
        False, description="whether a proxy terminates TLS for the API, so that joined agents may connect by plain HTTP"
    )
    api_proxies: tuple[str, ...] = Field(
        (), description="addresses or networks of proxies whose X-Forwarded-For is trusted, comma-separated"
    )
    api_threads: int = Field(32, ge=1, le=1000, description="how many requests an API process serves at once")
    api_body: ByteSize = Field(ByteSize(8_388_608), ge=1024, description="the largest request body, like 8MiB")
    # HAProxy removes a server after three failed checks, which are 2 s apart.
    api_drain: float = Field(
        7.0,
        ge=0,
        le=600,
        description="how long a stopping API still serves requests; /readyz returns 503, so load balancers remove it",
    )
    api_keepalive: int = Field(
        75,
        ge=1,
        le=3600,
        description="how long the API keeps idle connections; more than your load balancer's timeout, often 60 s",
    )
    api_rate: float = Field(0.0, ge=0, description="requests per second for each token; no limit if 0")
    api_origins: tuple[str, ...] = Field(
        (), description="web origins that may call the API from a browser, comma-separated; none if unset"
    )
    oidc_config: Path | None = Field(None, description="the login file; turns login by OpenID Connect on")
    oidc_client_secret: str = Field("", repr=False, description="the secret of the client that this file names")
    oidc_device_client_secret: str = Field("", repr=False, description="the secret of its deviceClientId, if any")
    console_url: str = Field(
        "",
        max_length=300,
        pattern=r"^(https?://[A-Za-z0-9.:\[\]-]+/?)?$",
        description="where people open the console, like https://dts.example.com; notifications link to it. "
        "If unset, `dts server` uses its own address",
    )
