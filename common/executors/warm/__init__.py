"""Warm interpreters: running Python processes that fork a process for each call of a function, and each script.

The agent uses interpreters.py, interpreter.py, scripts.py and requests.py; both sides use protocol.py. The other files
are the programs of the warm interpreter and of the workers for `reuse`. They may run in a Python that has no dts, so
they need only the standard library of CPython 3.9, and import each other by relative names.
"""
