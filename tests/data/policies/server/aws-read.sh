# server: openbao/prod, for read
# - No policy is needed: verify, list, show, download, prune and copy never contact the server.
