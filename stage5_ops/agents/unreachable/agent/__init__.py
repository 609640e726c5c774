"""`onAgentLost: wait` inside an agent, direct or joined. `wiring.py` adds it to a boot."""
