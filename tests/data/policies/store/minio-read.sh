# store: s3://backups/bao/openbao/prod/ of openbao/prod, for read
# - The commands work only on MinIO. Other stores need this policy applied by hand, or have no
#   policies, and may let the backups' keys delete: see "Access on each store" in the manual.
# fill in <USER>: the user that only reads, never the one that takes backups
# fill in <ALIAS>: the alias of the server in mc (mc alias list)

# 1. Attach the policy to the user who owns the access keys.
cat > store-policy.json <<'END'
{
  "Version": "2012-10-17",
  "Statement": [
    {
      "Sid": "Backups",
      "Effect": "Allow",
      "Action": [
        "s3:GetObject"
      ],
      "Resource": "arn:aws:s3:::backups/bao/openbao/prod/*"
    },
    {
      "Sid": "List",
      "Effect": "Allow",
      "Action": [
        "s3:ListBucket"
      ],
      "Resource": "arn:aws:s3:::backups",
      "Condition": {
        "StringLike": {
          "s3:prefix": [
            "bao/openbao/prod/*"
          ]
        }
      }
    }
  ]
}
END
(
  set -e
  mc admin policy create '<ALIAS>' bao-read-openbao-prod-018c6e25f3 store-policy.json
  output=$(mc admin policy attach '<ALIAS>' bao-read-openbao-prod-018c6e25f3 --user '<USER>' 2>&1) || case $output in
    *'already in effect'*) ;;
    *)
      printf '%s\n' "$output" >&2
      exit 1 ;;
  esac
)
