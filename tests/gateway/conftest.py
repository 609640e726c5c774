from tests.gateway.rig import rig

__all__ = ["rig"]
