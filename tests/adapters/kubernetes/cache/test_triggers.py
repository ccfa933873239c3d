"""Which requests in a cluster's annotations the manager removes, and which one a deployment tool owns."""

import json

import pytest

from bao_backup.adapters.kubernetes.api.objects import LAST_APPLIED, REQUEST_ANNOTATION, TRIGGER_ANNOTATION
from bao_backup.adapters.kubernetes.cache.triggers import Request, read_triggers

OTHER_GROUP = "kubebao.org/trigger-backup"


def owner(manager, operation, *keys):
    fields = {"f:metadata": {"f:annotations": {f"f:{key}": {} for key in keys}}}
    return {"manager": manager, "operation": operation, "fieldsV1": fields}


def applied(annotations):
    return json.dumps({"metadata": {"annotations": annotations}})


@pytest.mark.parametrize(
    ("owners", "last_applied", "is_owned"),
    [
        ([], "", False),
        ([owner("kustomize-controller", "Apply", TRIGGER_ANNOTATION)], "", True),
        ([owner("helm", "Update", TRIGGER_ANNOTATION)], "", True),
        ([owner("helm-controller", "Update", TRIGGER_ANNOTATION)], "", True),
        ([owner("argocd-application-controller", "Update", TRIGGER_ANNOTATION)], "", True),
        ([owner("argocd", "Update", TRIGGER_ANNOTATION)], "", True),
        ([owner("argocd-server", "Update", TRIGGER_ANNOTATION)], "", False),  # an edit in Argo CD's UI
        ([owner("kubectl-replace", "Update", TRIGGER_ANNOTATION)], "", True),
        (
            [owner("flux", "Apply", "note"), owner("kubectl-annotate", "Update", TRIGGER_ANNOTATION)],
            "",
            False,
        ),
        ([{"manager": "flux", "operation": "Apply", "fieldsV1": {"f:spec": {}}}], "", False),
        ([], applied({TRIGGER_ANNOTATION: "now"}), True),
        ([], applied({TRIGGER_ANNOTATION: "replaced by hand"}), False),
        ([], applied({OTHER_GROUP: "now"}), False),
        ([], applied(None), False),
        ([], '{"metadata": 1}', False),
        ([], "{not JSON", False),
    ],
)
def test_only_a_value_that_a_tool_deployed_counts_as_applied(owners, last_applied, is_owned):
    annotations = {TRIGGER_ANNOTATION: "now", LAST_APPLIED: last_applied}
    triggers = read_triggers({"annotations": annotations, "managedFields": owners})
    assert (triggers.first.value, triggers.applied) == (("", "now") if is_owned else ("now", ""))


def test_the_commands_request_comes_first_and_an_applied_one_hides_no_other():
    annotations = {TRIGGER_ANNOTATION: "git", OTHER_GROUP: "hand", REQUEST_ANNOTATION: "command"}
    owners = [owner("flux", "Apply", TRIGGER_ANNOTATION)]
    assert read_triggers({"annotations": annotations, "managedFields": owners}) == (
        Request(REQUEST_ANNOTATION, "command"),
        Request(OTHER_GROUP, "hand"),
        "git",
    )


@pytest.mark.parametrize(("other", "expected"), [("a", "a"), ("b", "a\nb"), ("", "a")])
def test_applied_values_in_both_api_groups_are_one_request(other, expected):
    annotations = {TRIGGER_ANNOTATION: "a", OTHER_GROUP: other}
    owners = [owner("flux", "Apply", *annotations)]
    assert read_triggers({"annotations": annotations, "managedFields": owners}).applied == expected
