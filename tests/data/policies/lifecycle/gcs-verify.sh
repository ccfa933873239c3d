# lifecycle: openbao/prod, for verify
# - There is no retention policy: everything is kept, and no rule expires anything.
# - The uploads of killed runs are invisible, and the store removes them after a week.
