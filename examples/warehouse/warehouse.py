# ruff: noqa: INP001, T201
"""The commands of jobs.yaml. Each replaces the rows of one period in one transaction, so it is safe to repeat."""

import csv
import os
import sqlite3
import sys
from contextlib import closing
from pathlib import Path

FOLDER = Path(os.environ.get("WAREHOUSE", "/tmp/warehouse"))  # noqa: S108
SCHEMA = """
CREATE TABLE IF NOT EXISTS clicks (period TEXT, page TEXT, views INTEGER, PRIMARY KEY (period, page));
CREATE TABLE IF NOT EXISTS orders (period TEXT, order_id TEXT, cents INTEGER, PRIMARY KEY (period, order_id));
CREATE TABLE IF NOT EXISTS payments (period TEXT, order_id TEXT, cents INTEGER, PRIMARY KEY (period, order_id));
CREATE TABLE IF NOT EXISTS traffic (day TEXT PRIMARY KEY, views INTEGER);
CREATE TABLE IF NOT EXISTS revenue (day TEXT PRIMARY KEY, ordered INTEGER, paid INTEGER);
"""
TRAFFIC = """
REPLACE INTO traffic SELECT :day, coalesce(sum(views), 0) FROM clicks WHERE period LIKE :day || 'T%'
RETURNING views
"""
REVENUE = """
REPLACE INTO revenue
SELECT :day, coalesce(sum(orders.cents), 0), coalesce(sum(payments.cents), 0)
FROM orders LEFT JOIN payments USING (period, order_id) WHERE period = :day
RETURNING ordered, paid
"""
REPORT = "SELECT day, ordered, paid FROM revenue WHERE day LIKE :month || '-%' ORDER BY day"


def load(database: sqlite3.Connection, table: str, period: str) -> None:
    """Copy the file of one hour or day into its table. A missing or damaged file changes nothing."""
    if table not in {"clicks", "orders", "payments"}:
        sys.exit(f"{table} is not a source; choose clicks, orders or payments")
    file = FOLDER / "inbox" / table / f"{period}.csv"
    if not file.exists():
        sys.exit(f"{file} has not arrived")
    try:
        rows = [(period, name, int(number)) for name, number in csv.reader(file.read_text().splitlines())]
    except ValueError as error:
        sys.exit(f"{file} is damaged: {error}")
    database.execute(f"DELETE FROM {table} WHERE period = ?", [period])  # noqa: S608
    database.executemany(f"INSERT INTO {table} VALUES (?, ?, ?)", rows)  # noqa: S608
    print(f"{len(rows)} rows of {table} for {period}")


def traffic(database: sqlite3.Connection, day: str) -> None:
    """Add up the page views of a day's hours."""
    [(views,)] = database.execute(TRAFFIC, {"day": day})
    print(f"{day}: {views} views")


def revenue(database: sqlite3.Connection, day: str) -> None:
    """Join the orders of a day with their payments."""
    [(ordered, paid)] = database.execute(REVENUE, {"day": day})
    print(f"{day}: ordered {ordered / 100:.2f}, paid {paid / 100:.2f}")


def report(database: sqlite3.Connection, month: str) -> None:
    """Print the revenue of a month, and keep its days as a file to download."""
    rows = database.execute(REPORT, {"month": month}).fetchall()
    with Path(os.environ["TASK_ARTIFACTS"], f"revenue-{month}.csv").open("w", newline="") as file:
        csv.writer(file).writerows([("day", "ordered_cents", "paid_cents"), *rows])
    ordered = sum(cents for _, cents, _ in rows)
    paid = sum(cents for _, _, cents in rows)
    print(f"{month}: {len(rows)} days, ordered {ordered / 100:.2f}, paid {paid / 100:.2f}")


def main(command: str, *arguments: str) -> None:
    """Run one command. SQLite has one writer at a time, so it waits up to a minute for the others."""
    if not FOLDER.is_dir():
        sys.exit(f"{FOLDER} does not exist; create it with sources.py, or set WAREHOUSE")
    commands = {"load": load, "traffic": traffic, "revenue": revenue, "report": report}
    with closing(sqlite3.connect(FOLDER / "warehouse.db", timeout=60)) as database:
        database.executescript(SCHEMA)
        commands[command](database, *arguments)
        database.commit()


if __name__ == "__main__":
    main(*sys.argv[1:])
