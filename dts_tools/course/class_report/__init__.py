"""Checks the folders of a class for `dts learn report`."""
