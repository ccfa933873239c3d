# No contact link: SECURITY.md says where to report a vulnerability, and is shown beside these forms.
blank_issues_enabled: false
