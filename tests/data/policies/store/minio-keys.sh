# store: s3://backups/bao/openbao/prod/ of openbao/prod, for backup
# - The commands work only on MinIO. Other stores need this policy applied by hand, or have no
#   policies, and may let the backups' keys delete: see "Access on each store" in the manual.
# fill in <USER>: the user whose access keys the runs use
# fill in <ALIAS>: the alias of the server in mc (mc alias list)

# 1. Attach the policy to the user who owns the access keys. Then take away the policy of bao-backup
#    0.6 and earlier, if it is for this location.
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
  if output=$(mc admin user info '<ALIAS>' '<USER>' --json 2>&1); then
    policies=${output#*'"policyName":"'}
    case ,${policies%%'"'*}, in
      *,bao-backup-openbao-prod,*)
        if output=$(mc admin policy info '<ALIAS>' bao-backup-openbao-prod --json 2>&1); then
          case "$output" in
            *'["arn:aws:s3:::backups/bao/openbao/prod/*"]'*)
              output=$(mc admin policy detach '<ALIAS>' bao-backup-openbao-prod --user '<USER>' 2>&1) || case $output in
                *'already in effect'*) ;;
                *)
                  printf '%s\n' "$output" >&2
                  exit 1 ;;
              esac ;;
            *)
              printf 'warning: %s %s %s %s %s %s %s %s %s\n' \
                'bao-backup-openbao-prod is still attached, and grants access to another location. When every site has its new policy, run:' \
                mc admin policy detach '<ALIAS>' bao-backup-openbao-prod --user '<USER>' >&2 ;;
          esac
        else
          case $output in
            *'does not exist'*) ;;
            *'Access Denied'*)
              printf 'warning: %s\n' \
                'you may not read policies. If bao-backup-openbao-prod is attached, too, it still grants access' >&2 ;;
            *) printf '%s\n' "$output" >&2; exit 1 ;;
          esac
        fi ;;
      *) ;;
    esac
  else
    case $output in
      *'Access Denied'*)
        printf 'warning: %s\n' \
          'you may not read policies. If bao-backup-openbao-prod is attached, too, it still grants access' >&2 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
)
