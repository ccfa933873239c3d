"""The decision logic: schedules, names, retention, the snapshot format, and the manager's next steps.

All functions are pure: no clock, random number, await, file or socket. The time and all observations are
arguments. There is one subpackage for each subject; start with `values` and `errors`, which they share.
"""
