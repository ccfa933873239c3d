# store: s3://backups/openbao/prod/ of openbao/prod, for verify
# - The Receipts statement allows writing missing receipts and check results. The Holds statement
#   allows deleting a damage record that a check has disproved. Remove both statements if you only
#   need list, show and download.
# - If the bucket's default encryption uses a customer managed KMS key, every user or role needs
#   both kms:GenerateDataKey and kms:Decrypt on that key, including the prune user. Set s3.sse and
#   s3.kmsKeyId to include them in this policy.
# fill in <USER>: the user whose access keys the runs use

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
        "s3:GetObject"
      ],
      "Resource": "arn:aws:s3:::backups/openbao/prod/*"
    },
    {
      "Sid": "Receipts",
      "Effect": "Allow",
      "Action": [
        "s3:PutObject"
      ],
      "Resource": [
        "arn:aws:s3:::backups/openbao/prod/*.snap.json",
        "arn:aws:s3:::backups/openbao/prod/*.snap.age.json",
        "arn:aws:s3:::backups/openbao/prod/*.verified-*.json",
        "arn:aws:s3:::backups/openbao/prod/*.damaged-*.json",
        "arn:aws:s3:::backups/openbao/prod/*.opened-*.json",
        "arn:aws:s3:::backups/openbao/prod/*.drilled-*.json"
      ]
    },
    {
      "Sid": "Holds",
      "Effect": "Allow",
      "Action": [
        "s3:DeleteObject"
      ],
      "Resource": "arn:aws:s3:::backups/openbao/prod/*.damaged-*.json"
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
            "openbao/prod/*"
          ]
        }
      }
    }
  ]
}
END
(
  set -e
  former=none
  if output=$(aws iam get-user-policy --user-name '<USER>' --policy-name bao-verify-openbao-prod --query \
    'PolicyDocument.Statement[0].Resource == `"arn:aws:s3:::backups/openbao/prod/*"`' --output json 2>&1); then
    case "$output" in
      *true*)
        former=ours ;;
      *)
        former=foreign ;;
    esac
  else
    case $output in
      *NoSuchEntity*) ;;
      *AccessDenied*)
        printf 'warning: %s\n' \
          'you may not read policies. If bao-verify-openbao-prod is attached, too, it still grants access' >&2 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
  if output=$(aws iam put-user-policy --user-name '<USER>' --policy-name bao-verify-openbao-prod-3aa03cf776 \
    --policy-document file://store-policy.json 2>&1); then
    if [ "$former" = ours ]; then
      aws iam delete-user-policy --user-name '<USER>' --policy-name bao-verify-openbao-prod
    fi
    if [ "$former" = foreign ]; then
      printf 'warning: %s %s %s %s %s %s %s %s\n' \
        'bao-verify-openbao-prod is still attached, and grants access to another location. When every site has its new policy, run:' \
        aws iam delete-user-policy --user-name '<USER>' --policy-name bao-verify-openbao-prod >&2
    fi
  else
    case $output in
      *LimitExceeded*)
        if [ "$former" = ours ]; then
          aws iam put-user-policy --user-name '<USER>' --policy-name bao-verify-openbao-prod \
            --policy-document file://store-policy.json
          printf 'warning: %s\n' \
            'the user has no room for another inline policy, so this site keeps using bao-verify-openbao-prod, which was updated. Do not delete that policy, even if another site'"'"'s script prints a command to delete it' >&2
          exit 0
        fi
        printf '%s\n' "$output" >&2; exit 1 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
)
