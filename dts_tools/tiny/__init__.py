"""`dts tiny`: runs the tiny version of a stage on private servers, and lets a learner break it."""
