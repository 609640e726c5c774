"""Decides whether a waiting poll is answered."""

from stage5_ops.base.agent_api.protocol import DRAINED, WATCHED, PollAnswer


def has_news(state: PollAnswer, seen: str) -> bool:
    """That attempts have left the lists is no news. Otherwise each task would cost one more request."""
    if state.version == seen:
        return False
    if not seen or state.assigned or state.cancel:
        return True
    return state.drain != seen.startswith(DRAINED) or state.watched != seen.endswith(WATCHED)
