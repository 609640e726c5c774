"""Fields and values that only stage 5 acts on, but that all processes or the commands must be able to read.

A learner can skip this folder.
"""
