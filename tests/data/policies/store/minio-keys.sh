# store: s3://backups/bao/openbao/prod/ of openbao/prod, for backup
# - The commands work only on MinIO. Other stores need this policy applied by hand, or have no
#   policies, and may let the backups' keys delete: see "Access on each store" in the manual.
# fill in <USER>: the user whose access keys the runs use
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
        "s3:PutObject",
        "s3:GetObject",
        "s3:DeleteObject",
        "s3:AbortMultipartUpload",
        "s3:ListMultipartUploadParts",
        "s3:GetObjectRetention",
        "s3:GetObjectLegalHold"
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
    },
    {
      "Sid": "Leftovers",
      "Effect": "Allow",
      "Action": [
        "s3:ListBucketMultipartUploads"
      ],
      "Resource": "arn:aws:s3:::backups"
    },
    {
      "Sid": "Settings",
      "Effect": "Allow",
      "Action": [
        "s3:GetBucketVersioning",
        "s3:GetBucketObjectLockConfiguration",
        "s3:GetLifecycleConfiguration",
        "s3:GetEncryptionConfiguration"
      ],
      "Resource": "arn:aws:s3:::backups"
    }
  ]
}
END
(
  set -e
  mc admin policy create '<ALIAS>' bao-backup-openbao-prod-018c6e25f3 store-policy.json
  output=$(mc admin policy attach '<ALIAS>' bao-backup-openbao-prod-018c6e25f3 --user '<USER>' 2>&1) || case $output in
    *'already in effect'*) ;;
    *)
      printf '%s\n' "$output" >&2
      exit 1 ;;
  esac
)
