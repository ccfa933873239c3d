# lifecycle: openbao/prod, for copy
# - There is no retention policy: all backups are kept, and no lifecycle rule expires any.
# - Unfinished uploads from killed runs are not visible, and the store removes them after a week.
