"""Stage 4 of the course: an API, and the service that it calls."""

from dts_tools.course.stage4 import accepted, at_once, discovery, lost_answer, no_answer, refused

STEPS = (accepted.STEP, refused.STEP, at_once.STEP, no_answer.STEP, discovery.STEP, lost_answer.STEP)
SERVERS = ("redis",)
