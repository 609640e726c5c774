"""`dts simulate --without GUARD`: shows what a safety check is for, by simulating dts without it.

`catalogue` lists the guards, and `removal` takes one out of a temporary copy of the code. `experiment` starts `worker`
twice: in that copy to find and shrink a run that breaks a promise, and in the real code to repeat the run. `recorder`
selects the events that explain it, and `view` draws them.
"""
