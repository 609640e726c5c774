"""`python -m stageN_x` imports this first, before any module that a file in the current directory could replace."""

import dts_start
from dts_start.quick import load_redis_without_metrics, start_quickly

dts_start.search_here_last()
dts_start.load_common()
dts_start.require_client()
start_quickly()
load_redis_without_metrics()
