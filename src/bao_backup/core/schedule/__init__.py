"""Time arithmetic: cron expressions, durations, wake-up times, clock skew and credential expiry.

No function reads a clock: the time is an argument. Start with `cron`.
"""
