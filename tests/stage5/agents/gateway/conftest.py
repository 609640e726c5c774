from tests.stage5.agents.gateway.rig import rig

__all__ = ["rig"]
