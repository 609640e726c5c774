"""The program that makes a call, as the task's process.

It may import only the standard library, and the modules of dts_client that ../packing.py lists.
"""
