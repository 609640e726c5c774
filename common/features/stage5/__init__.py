"""Fields and values that only stage 5 acts on, but that all processes or the commands must be able to read. Internal.

A learner can skip this folder.
"""
