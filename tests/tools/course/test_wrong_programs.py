"""Most wrong programs run only in their slice, or in a benchmark. This notices at once if a solution breaks one."""

import pytest

from tests.tools.course import test_stage1, test_stage2, test_stage3, test_stage4, test_stage5
from tests.tools.course.parallel import Check

pytestmark = pytest.mark.long


def test_each_mistake_still_fits_into_its_solution() -> None:
    for stage in (test_stage1, test_stage2, test_stage3, test_stage4, test_stage5):
        for name, step, solution, old, new, _claim in (*stage.MISTAKES, *stage.MORE):
            for program in Check(step, solution, old, new).programs().values():
                compile(program, name, "exec")
