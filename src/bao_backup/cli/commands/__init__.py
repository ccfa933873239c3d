"""The commands: one module each, grouped into packages by subject.

Nothing is decided here. `cli.command_table` maps each command to its module. Start with `backup`.
"""
