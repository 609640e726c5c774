"""How often agents send output. A large fleet sends it at once only while somebody reads it."""

SMALL_FLEET = 20
"""Up to so many joined agents send all output at once, and so do as many direct agents that have output."""
REQUESTS_A_SECOND = 100
"""How many requests a larger fleet may send with output that nobody watches, until LONGEST_PAUSE is reached."""
LONGEST_PAUSE = 5.0
WATCHED_FOR = 10.0
"""For how many seconds an agent counts as watched after a read. Followers read a silent log twice as often."""


def output_every(agents: int) -> float:
    """Return the seconds between two sends of output that nobody watches, for this number of agents."""
    if agents <= SMALL_FLEET:
        return 0.0
    return min(LONGEST_PAUSE, agents / REQUESTS_A_SECOND)
