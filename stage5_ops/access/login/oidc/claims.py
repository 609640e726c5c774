"""Reads a person's name and groups from the provider's claims."""

from collections.abc import Callable, Mapping
from typing import Any

from stage5_ops.access.login.config import LoginConfig
from stage5_ops.access.login.errors import LoginRefused, ProviderUnavailable, printable
from stage5_ops.access.login.identity import person_name

Claims = Mapping[str, Any]
_PROOFS = {"email": ("email_verified", "xms_edov"), "phone_number": ("phone_number_verified",)}
"""Claims that anybody can enter, and the claims that say whether they were verified. Entra ID has xms_edov."""


def person_and_groups(config: LoginConfig, token: Claims, user_info: Callable[[], Claims]) -> tuple[str, list[str]]:
    """Read the claims of a checked ID token, and call `user_info` only for those that it lacks.

    Raises LoginRefused if the groups can't be used, and ProviderUnavailable.
    """
    name, more = config.groups_claim, _more_claims(config, token, user_info)
    claims = {**more, **{key: value for key, value in token.items() if value is not None}}
    names = (_claim(claims, key) for key in (config.name_claim, "name", "email"))
    readable = next((text for text in names if text and isinstance(text, str)), "")
    person, found = person_name(config.issuer, token["sub"], readable), _claim(claims, name)
    if found is None and _is_withheld(claims, name):
        raise LoginRefused(
            "groups-withheld",
            f"the provider sent a reference instead of the claim {name!r} of {person}, as Entra ID does for more than "
            "200 groups. Ask an admin to let it send only the groups assigned to the application",
            person,
        )
    groups = [group for group in (found if isinstance(found, list) else [found]) if isinstance(group, str)]
    if not config.allow_unverified:
        _check_verified(config, person, groups, claims, sources=(token, more))
    return person, groups


def _check_verified(
    config: LoginConfig, person: str, groups: list[str], claims: Claims, *, sources: tuple[Claims, ...]
) -> None:
    """Raise LoginRefused if a role would come from an email address or phone number that is not verified."""
    for kind in _PROOFS:
        value = claims.get(kind)
        if not value:
            continue
        verified = _is_verified(kind, value, *sources)
        is_groups_claim = config.groups_claim == kind
        # Another claim can repeat the address, like a user name.
        is_repeated = str(value).lower() in (group.lower() for group in groups if group in config.groups)
        if (is_groups_claim and not verified) or (is_repeated and verified is False):
            raise LoginRefused(
                "unverified",
                f"{printable(str(value), 100)} gives no role, because the provider did not send {kind}_verified: true. "
                "Verify it at the provider, then log in again. If people can't choose it themselves, an admin can "
                "write `allowUnverified: true` in the login file",
                person,
            )


def _more_claims(config: LoginConfig, token: Claims, user_info: Callable[[], Claims]) -> Claims:
    """Some providers leave the groups out of the ID token. Others leave out an empty list, so this may add nothing."""
    name = config.groups_claim
    if _claim(token, name) is None:
        missing = name
    elif name in _PROOFS and not config.allow_unverified and _is_verified(name, token[name], token) is None:
        missing = f"{name}_verified"
    else:
        return {}
    try:
        return user_info()
    except ProviderUnavailable as error:
        if _is_withheld(token, name):
            return {}
        raise ProviderUnavailable(f"the ID token has no claim {missing!r}, and {error}") from None


def _is_verified(kind: str, value: object, *sources: Claims) -> bool | None:
    """Return None if no source says so about this very value."""
    for source in sources:
        for proof in _PROOFS[kind]:
            if source.get(kind) == value and source.get(proof) is not None:
                # Some providers send it as text.
                return str(source[proof]).lower() in ("true", "1")
    return None


def _is_withheld(claims: Claims, name: str) -> bool:
    """Return whether the provider has this claim, but keeps it elsewhere (OpenID Connect Core, section 5.6.2)."""
    elsewhere = claims.get("_claim_names")
    if isinstance(elsewhere, Mapping) and (name in elsewhere or name.partition(".")[0] in elsewhere):
        return True
    return name == "groups" and bool(claims.get("hasgroups"))


def _claim(claims: Claims, name: str) -> Any:
    """Return a claim by its name, which may contain dots, or else by a path like realm_access.roles; or None."""
    if name in claims:
        return claims[name]
    found: Any = claims
    for part in name.split("."):
        found = found.get(part) if isinstance(found, Mapping) else None
    return found
