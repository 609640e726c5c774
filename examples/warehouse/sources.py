# ruff: noqa: INP001, T201
"""Write the files that a shop, its web server and its bank would deliver. A day always gets the same rows."""

import argparse
from datetime import date, timedelta
from random import Random

from warehouse import FOLDER

PAGES = ("/", "/tea", "/cake", "/cart")
PAID_SHARE = 0.9


def write_day(day: date) -> None:
    """Write the orders and payments of a day, and the clicks of its 24 hours in UTC."""
    random = Random(str(day))
    count = random.randint(20, 60)
    orders = {f"{day:%Y%m%d}-{number}": random.randint(300, 9000) for number in range(count)}
    payments = {order_id: cents for order_id, cents in orders.items() if random.random() < PAID_SHARE}
    _write_file("orders", str(day), orders)
    _write_file("payments", str(day), payments)
    for hour in range(24):
        _write_file("clicks", f"{day}T{hour:02}:00Z", {page: random.randint(0, 500) for page in PAGES})


def _write_file(source: str, period: str, rows: dict[str, int]) -> None:
    file = FOLDER / "inbox" / source / f"{period}.csv"
    file.parent.mkdir(parents=True, exist_ok=True)
    # A load must never see half a file.
    partial = file.with_suffix(".partial")
    partial.write_text("".join(f"{name},{number}\n" for name, number in rows.items()))
    partial.replace(file)


def main() -> None:
    """Write the files of the days on the command line."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("first", type=date.fromisoformat, help="the first day, like 2026-10-01")
    parser.add_argument("last", type=date.fromisoformat, help="the last day")
    options = parser.parse_args()
    if options.last < options.first:
        parser.error("the last day is before the first")
    for offset in range((options.last - options.first).days + 1):
        write_day(options.first + timedelta(days=offset))
    print(f"The files from {options.first} to {options.last} are in {FOLDER / 'inbox'}")


if __name__ == "__main__":
    main()
