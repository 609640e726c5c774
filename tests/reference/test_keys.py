"""The reference of Redis keys is generated from a docstring, which must have each key."""

from common.store.keys import Keys
from tests.reference import tables


def test_each_key_with_a_fixed_name_is_described() -> None:
    keys = [key for name, key in vars(Keys()).items() if isinstance(key, str) and key and not name.endswith("_prefix")]
    table = tables.keys()
    missing = [key for key in keys if f"`{key}`" not in table]
    assert not missing, "describe these keys in the docstring of common/store/keys.py, and run `make reference`"
