"""The admin's token of the APIs that tests start without `dts server`."""

ADMIN_TOKEN = "the-token-of-the-tests-admin"
AS_ADMIN = {"Authorization": f"Bearer {ADMIN_TOKEN}"}
