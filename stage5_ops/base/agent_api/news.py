"""Decides whether a waiting poll is answered. Internal."""

from stage5_ops.base.agent_api.protocol import DRAINED, PollAnswer


def has_news(state: PollAnswer, seen: str) -> bool:
    """That attempts have left the lists is no news. Otherwise each task would cost one more request."""
    if state.version == seen:
        return False
    return not seen or bool(state.assigned or state.cancel) or state.drain != seen.startswith(DRAINED)
