"""The projects of teams: who owns a name, a run or a machine."""
