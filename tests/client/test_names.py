"""What a program imports from `dts_client` itself."""

import dts_client


def test_everything_that_it_offers_can_be_imported_from_the_package() -> None:
    offered = {name: getattr(dts_client, name) for name in dts_client.__all__}
    assert issubclass(offered["TaskFailed"], offered["DtsError"])
    assert {thing.__name__ for thing in offered.values()} == set(dts_client.__all__)
