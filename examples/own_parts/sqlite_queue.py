"""A queue in an SQLite file: dts up 3 --bus sqlite_queue:SqliteQueue"""

import sqlite3
import time

from common.contracts import Message

SCHEMA = """
CREATE TABLE IF NOT EXISTS messages (id INTEGER PRIMARY KEY AUTOINCREMENT, queue TEXT, body BLOB, rejected TEXT);
CREATE INDEX IF NOT EXISTS waiting ON messages (queue, rejected, id);
"""


class SqliteQueue:
    """A message stays in the table until `ack`. So if its reader dies, the next handle takes it again."""

    def __init__(self, settings, name):
        self.name, self.last_taken = name, 0
        self.db = sqlite3.connect("queues.db", timeout=30, check_same_thread=False)
        self.db.executescript(SCHEMA)

    def put(self, bodies):
        rows = [(self.name, body) for body in bodies]
        with self.db:
            self.db.executemany("INSERT INTO messages (queue, body) VALUES (?, ?)", rows)

    def take(self, limit, timeout):
        deadline = time.monotonic() + timeout
        query = "SELECT id, body FROM messages WHERE queue = ? AND rejected IS NULL AND id > ? ORDER BY id LIMIT ?"
        while not (rows := self.db.execute(query, (self.name, self.last_taken, limit)).fetchall()):
            if time.monotonic() >= deadline:
                return []
            time.sleep(0.02)
        self.last_taken = rows[-1][0]
        return [Message(str(number), body) for number, body in rows]

    def ack(self):
        query = "DELETE FROM messages WHERE queue = ? AND rejected IS NULL AND id <= ?"
        with self.db:
            self.db.execute(query, (self.name, self.last_taken))

    def reject(self, message, reason):
        with self.db:
            self.db.execute("UPDATE messages SET rejected = ? WHERE id = ?", (reason, message.id))

    def close(self):
        self.db.close()
