"""What holds retention back, and its end: pins, marks of losses and forks, `accept` and `unpin`.

Never deletes a backup. Start with `read`.
"""
