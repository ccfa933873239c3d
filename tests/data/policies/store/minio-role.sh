# store: s3://backups/bao/openbao/prod/ of openbao/prod, for backup
# - Also run the script of policy store --for restore. On Kubernetes, restore Jobs have their own
#   ServiceAccount, which this script does not admit.
# - The commands work only on MinIO. Other stores need this policy applied by hand, or have no
#   policies, and may let the backups' keys delete: see "Access on each store" in the manual.
# fill in <ALIAS>: the alias of the server in mc (mc alias list)

# 1. Create the role's policy. In MinIO, a role's policies are a comma-separated list that is
#    configured with the issuer: MINIO_IDENTITY_OPENID_ROLE_POLICY=bao-backup-openbao-prod,
#    MINIO_IDENTITY_OPENID_CLIENT_ID=sts.amazonaws.com.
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
      "Resource": "arn:aws:s3:::backups/bao/openbao/prod/*",
      "Condition": {
        "StringEquals": {
          "jwt:sub": "system:serviceaccount:openbao:prod-backup-serviceaccount"
        }
      }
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
        },
        "StringEquals": {
          "jwt:sub": "system:serviceaccount:openbao:prod-backup-serviceaccount"
        }
      }
    },
    {
      "Sid": "Leftovers",
      "Effect": "Allow",
      "Action": [
        "s3:ListBucketMultipartUploads"
      ],
      "Resource": "arn:aws:s3:::backups",
      "Condition": {
        "StringEquals": {
          "jwt:sub": "system:serviceaccount:openbao:prod-backup-serviceaccount"
        }
      }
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
      "Resource": "arn:aws:s3:::backups",
      "Condition": {
        "StringEquals": {
          "jwt:sub": "system:serviceaccount:openbao:prod-backup-serviceaccount"
        }
      }
    }
  ]
}
END
(
  set -e
  if output=$(mc admin policy info '<ALIAS>' bao-backup-openbao-prod --json 2>&1); then
    case "$output" in
      *'["arn:aws:s3:::backups/bao/openbao/prod/*"]'*)
        mc admin policy create '<ALIAS>' bao-backup-openbao-prod store-policy.json ;;
      *)
        mc admin policy create '<ALIAS>' bao-backup-openbao-prod-018c6e25f3 store-policy.json
        printf 'warning: %s\n' \
          'the policy bao-backup-openbao-prod is for another location, and was left as it is. Name bao-backup-openbao-prod-018c6e25f3 in this role'"'"'s MINIO_IDENTITY_OPENID_ROLE_POLICY' >&2 ;;
    esac
  else
    case $output in
      *'does not exist'*)
        mc admin policy create '<ALIAS>' bao-backup-openbao-prod store-policy.json ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
)
