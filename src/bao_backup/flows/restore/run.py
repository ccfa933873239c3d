"""Restores one backup into one cluster, in two steps, so that the user can confirm between them.

`prepare` verifies the whole backup before it contacts the server, checks the server, and returns a proposal.
`execute` backs up the server's data, sends the same object while verifying it again, and checks whether the
server applied it. A snapshot is submitted at most once, whatever happens.
"""

from collections.abc import Iterable, Sequence
from types import TracebackType
from typing import ClassVar, Self

from msgspec.structs import replace

from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import (
    RestoreRefusedError,
    RestoreSealedError,
    RestoreUnknownError,
    SealKeyRetiredError,
)
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.restore.compatibility import slow_read_warnings
from bao_backup.core.restore.outcome import (
    evidence_warnings,
    explain_rejection,
    revocations_reminder,
    steps_after_restore,
)
from bao_backup.core.restore.preconditions import unavailable_node_warnings
from bao_backup.core.restore.proposal import (
    CompletedRestore,
    Proposal,
    describe_unseal_keys,
    ends_sealed,
    seal_after_restore,
)
from bao_backup.core.restore.records import FirstAttempt
from bao_backup.core.restore.resealing import find_retired_key, has_untested_seal_key
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.restore.standby_check import lagging_nodes
from bao_backup.core.restore.standbys import (
    RESTART_ALL_NODES_HINT,
    RESTART_ANY_STANDBYS_HINT,
    infer_server_namespace,
    lagging_first,
    lagging_warning,
    restart_warning,
    standbys_serve_reads,
)
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX
from bao_backup.core.server.nodes import Leader, Node, StaleStandbys, Standby, describe_address
from bao_backup.core.snapshot.blocks import BLOCK_SIZE
from bao_backup.flows.catalog.hints import LookupHints
from bao_backup.flows.restore.compare import StoredSnapshot, read_server_contents
from bao_backup.flows.restore.data_origin import EvidenceGatherer
from bao_backup.flows.restore.neighbours import Neighbours
from bao_backup.flows.restore.printed_tls import tls_for_commands
from bao_backup.flows.restore.propose import propose_restore
from bao_backup.flows.restore.safety_backup import SafetyBackup
from bao_backup.flows.restore.session import RestoreLogin, RestoreRetryPolicy, RestoreServer
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.restore.standbys import (
    Membership,
    find_lagging_standbys,
    find_stale_standbys,
    find_standbys_and_leader,
    read_leader_raft_address,
    read_membership,
)
from bao_backup.flows.restore.submit import Submission
from bao_backup.flows.restore.watch import ConfirmedRestore, wait_for_restore
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable
from bao_backup.flows.targets.failover import FailoverCopies
from bao_backup.ports import Bao, Store


class RestoreFlow:
    """One restore: `with RestoreFlow(...) as flow: flow.execute(flow.prepare())`.

    Args:
        settings: the restore's settings.
        bao: the client of the cluster that is overwritten.
        source: the store of `settings.source`, or the file `settings.choice.file`.
        safety: the store of `settings.safety`, if there is one.
        context: the run's context. Cancelling it after the submission raises RestoreUnknownError.
        retry: how often and how long to retry.
        signing_key: signs the safety backup.
        trusted: if not empty, only a backup signed by one of these keys is restored.
        copies: the copies of the backup that the lookup across targets found.
        lookup_warnings: warnings from that lookup. The sequence grows while the copies are read.
        listed: the backups in the cluster's other targets, which may show that a document has run before.
        attempts: what the targets know of the document's first attempt.
        hints: formats the hints in errors.
    """

    #: The size of the blocks in which the sent data is compared with the verified data.
    block: ClassVar[int] = BLOCK_SIZE

    def __init__(  # noqa: PLR0913 - all are named
        self,
        settings: RestoreSettings,
        *,
        bao: Bao,
        source: Readable,
        safety: Store | None,
        context: RunContext,
        retry: RestoreRetryPolicy | None = None,
        signing_key: SigningKey | None = None,
        trusted: Sequence[PublicKey] = (),
        copies: FailoverCopies | None = None,
        lookup_warnings: Sequence[str] = (),
        listed: Sequence[StoredBackup] = (),
        attempts: Sequence[FirstAttempt] = (),
        hints: LookupHints | None = None,
    ) -> None:
        self._settings = settings
        self._lookup_warnings = lookup_warnings
        self._listed = listed
        self._attempts = attempts
        self._context = context
        self._server = RestoreServer(bao, settings.logins, context, retry or RestoreRetryPolicy())
        self._safety = SafetyBackup(
            settings, safety, server=self._server, context=context, signing_key=signing_key
        )
        self._source = BackupSource(
            settings,
            source,
            context,
            trusted=trusted,
            signing_key=signing_key,
            copies=copies,
            hints=hints,
            block=self.block,
        )
        self._submission = Submission(settings, self._server, self._source, context)
        self._doing = f"restore {settings.namespace}/{settings.name}"
        self._started = context.clock.now()
        self._warnings: tuple[str, ...] = ()
        #: Set if nodes may need a restart. Read in advance, since the restore may invalidate the token.
        self._membership: Membership | None = None
        #: The key or the file of the backup, when it is known.
        self.key = settings.choice.key or settings.choice.file
        #: The Raft addresses of the servers, or at least their leader's, once `execute` has begun.
        self.servers: tuple[str, ...] | None = None
        #: Set by a restore that completed, but whose server would not survive a restart.
        self.retired_key: SealKeyRetiredError | None = None

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings so far."""
        backup_warnings = (*self._lookup_warnings, *self._source.warnings)
        return tuple(dict.fromkeys((*backup_warnings, *self._warnings, *self._safety.warnings)))

    @property
    def safety_key(self) -> str:
        """The key of the safety backup, when it is complete. Also available if a later step fails."""
        return self._safety.key

    @property
    def login(self) -> RestoreLogin:
        """The restore's login, which knows whether it has survived."""
        return self._server.login

    @property
    def submitted(self) -> bool:
        """Whether the submission has begun. There is never a second one."""
        return self._submission.started

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.release()

    def release(self) -> None:
        """Revoke the login token. A failure only adds a warning."""
        failure = self._server.login.release(may_be_gone=self.submitted)
        if failure:
            self._warn((f"the login token was not revoked: {failure}",))

    # --- the first step -----------------------------------------------------------------------

    def prepare(self) -> Proposal:
        """Verify the backup, then check the server. Changes nothing.

        Raises if the restore is impossible or not allowed: ConfigurationError, StorageError,
        VerificationError, LeaderError, LoginError, SnapshotNewerError, RestoreDeniedError, SafetyBackupError,
        OtherKeysError, RestoreRepeatedError; InterruptedRunError.
        """
        if self._safety.is_misconfigured:
            raise ConfigurationError(self._doing, "the safety backup's location and store do not match")
        clock = self._context.clock
        started = clock.monotonic()
        backup = self._source.verify()
        reading_seconds = clock.monotonic() - started
        self.key = backup.stored.key
        safety_location = self._safety.location
        cancellation = self._context.cancellation

        def check_server() -> Proposal:
            proposal = propose_restore(self._settings, backup, self._server, safety_location, cancellation)
            may_need_restart = standbys_serve_reads(proposal.leader) or proposal.of_other_nodes
            if may_need_restart and len(proposal.members or ()) != 1:
                self._membership = read_membership(self._server.bao, proposal.leader, cancellation)
            return proposal

        proposal = self._server.retry(check_server)
        self._safety.check_history(proposal, self._listed, self._attempts)
        cluster_warnings = self._source.check_shared_folder(backup, proposal.leader.cluster_id)
        cluster_warnings += self._source.check_earlier_clusters(backup)
        self._safety.resolve_recipients(proposal)
        proposal = replace(proposal, warnings=(*proposal.warnings, *cluster_warnings))
        self._warn(proposal.warnings)
        stale = (
            None
            if ends_sealed(proposal)
            else self._find_nodes_to_restart(proposal, proposal.leader, proposal.nodes)
        )
        # These predictions go only into the proposal: the result reports what actually happened.
        predictions = [*slow_read_warnings(reading_seconds), *self._safety.predict_warnings(proposal)]
        if stale:
            predictions.append(restart_warning(stale))
        return replace(proposal, stale_standbys=stale, warnings=(*self.warnings, *predictions))

    def _find_nodes_to_restart(
        self, proposal: Proposal, leader: Leader, nodes: tuple[Node, ...], lagging: Sequence[Standby] = ()
    ) -> StaleStandbys | None:
        """Return the nodes that need a restart after the restore, or None if no such node is known.

        If the backup may be from other nodes, all nodes need one. Otherwise only the standbys that serve
        reads do. If no standby is found and the Raft members are unknown, a general restart hint is added to
        the warnings. The `lagging` standbys come first.
        """
        membership = self._membership
        if membership is None:
            return None
        bao = self._server.bao
        if proposal.of_other_nodes:
            standbys, leader_node = find_standbys_and_leader(bao, leader, nodes, membership)
            generic_hint = RESTART_ALL_NODES_HINT
        else:
            standbys = find_stale_standbys(bao, leader, nodes, membership)
            leader_node = None
            generic_hint = RESTART_ANY_STANDBYS_HINT
        if not standbys:
            if not membership.members:
                self._warn((generic_hint,))
            return None
        job_namespace = self._settings.namespace if self._settings.restore else ""
        return StaleStandbys(
            nodes=lagging_first(standbys, lagging),
            more=0 if membership.members else None,
            unseal_with=describe_unseal_keys(proposal),
            namespace=infer_server_namespace([node.address for node in nodes], job_namespace),
            leader=leader_node,
            product=proposal.leader.product,
            tls=tls_for_commands(self._settings),
            voters=membership.voters,
        )

    # --- the second step ----------------------------------------------------------------------

    def execute(self, proposal: Proposal) -> CompletedRestore:
        """Execute the proposed restore.

        After RestoreSealedError and RestoreUnknownError, the server may have the backup's data. After all
        other errors, it still has its old data: further types of RestoreError, StorageError,
        VerificationError, LeaderError, LeaderLostError, LoginError, InterruptedRunError. `safety_key` is set
        whenever there is a safety backup.
        """
        if self.submitted:
            raise InternalError(self._doing, "this flow has submitted a snapshot already")
        self.servers = proposal.members or self._read_leader_address(proposal.leader)
        if proposal.safety and not self.safety_key:
            self._safety.take(proposal)
        before = self._safety.snapshot()
        timeout = self._server.retry_policy.settle_timeout(proposal.contents.meta.size)
        now = self._context.clock.now()
        neighbours = Neighbours(
            self._source.store, proposal.stored.key, self.safety_key, now, self._context.identities
        )
        try:
            submitted = self._submission.submit(proposal, watch_seconds=timeout)
        except StoredDiffersError as error:
            raise self._source.explain_mismatch(error) from error
        except RestoreRefusedError as error:
            raise explain_rejection(error, proposal.contents.inventory) from error.__cause__
        backup = StoredSnapshot(self._source.store, proposal.stored, self._context.identities)
        try:
            outcome = wait_for_restore(
                f"restore {proposal.location} to {submitted.leader.address}",
                submitted,
                EvidenceGatherer(
                    submitted,
                    backup,
                    before,
                    neighbours=neighbours,
                    server=self._server,
                    context=self._context,
                ),
                self._server,
                self._context,
                timeout=timeout,
            )
        except RestoreSealedError:
            self._server.login.forget()
            raise
        except RestoreUnknownError:
            # Warn now: no later check can detect an old Raft TLS key until a node is cut off.
            if (stale := proposal.stale_standbys) and stale.leader:
                self._warn((f"if the server has the backup: {restart_warning(stale)}",))
            raise
        self._warn(evidence_warnings(outcome.evidence))
        return self._complete(proposal, outcome)

    def _read_leader_address(self, leader: Leader) -> tuple[str, ...]:
        """Return the leader's Raft address, which it tells without a login. Empty if it does not."""
        address = read_leader_raft_address(self._server.bao, leader).rpartition("/")[2]
        return (address,) if address else ()

    def _complete(self, proposal: Proposal, outcome: ConfirmedRestore) -> CompletedRestore:
        """Revoke the login token, and build the result of a successful restore."""
        leader = outcome.sample.leader or outcome.sample.forwarding_standby
        assert leader is not None  # noqa: S101 - the cluster has settled
        self._warn(unavailable_node_warnings(outcome.sample.nodes))
        if has_untested_seal_key(proposal):
            self._check_resealed(proposal, leader)
        self.release()
        contents = proposal.contents
        seal = seal_after_restore(proposal)
        lagging = self._check_replication(leader, outcome.sample.nodes)
        self._warn(lagging_warning(node, proposal.leader.product) for node in lagging)
        stale = self._find_nodes_to_restart(proposal, leader, outcome.sample.nodes, lagging)
        next_steps = steps_after_restore(
            outcome.sample,
            other_keys=proposal.other_keys,
            automatic_seal=seal.automatic,
            other_seal=seal.type != proposal.seal.type,
            stale=stale,
            old_tls_key=proposal.of_other_nodes and seal.automatic,
        )
        if not self._settings.restore:  # a manager writes the reminder into the status itself
            next_steps += (revocations_reminder(self.safety_key),)
        return CompletedRestore(
            namespace=self._settings.namespace,
            name=self._settings.name,
            key=proposal.stored.key,
            size=contents.size,
            sha256=contents.sha256,
            raft_index=contents.meta.index,
            raft_term=contents.meta.term,
            leader=leader,
            started=self._started,
            finished=self._context.clock.now(),
            safety_key=self.safety_key,
            evidence=outcome.evidence.text,
            next_steps=next_steps,
            stale_standbys=stale,
            warnings=self.warnings,
        )

    def _check_resealed(self, proposal: Proposal, leader: Leader) -> None:
        """Set `retired_key` if the leader could not reseal the root key. An error only adds a warning."""
        seal = proposal.contents.inventory.seal_in_words
        not_checked = f"{NOT_CHECKED_PREFIX}whether the backup's seal ({seal}) still works for a restart"
        advice = "before any restart, make sure that this version of the key is enabled"
        if self.login.exhausted:  # more attempts could lock the account out
            self._warn((f"{not_checked}: no login may read a snapshot; {advice}",))
            return
        try:
            self.login.ensure(leader)
            restored = read_server_contents(self._server.bao, leader, self._context.cancellation)
        except BaoBackupError as error:
            self._warn((f"{not_checked}: {error.summary}; {advice}",))
        else:
            self.retired_key = find_retired_key(proposal, restored, self.safety_key)

    def _check_replication(self, leader: Leader, nodes: Sequence[Node]) -> list[Standby]:
        """Return the standbys that are behind the leader.

        The restore has succeeded, so an error or an interruption only adds a warning about that one node.
        """
        lagging: list[Standby] = []
        for node in nodes:
            try:
                checks = find_lagging_standbys(self._server.bao, leader, [node], self._context.cancellation)
            except BaoBackupError as error:
                name = describe_address(node.address, node.ip)
                self._warn((f"{NOT_CHECKED_PREFIX}whether {name} has the backup: {error.summary}",))
            else:
                lagging += lagging_nodes(checks)
        return lagging

    def _warn(self, warnings: Iterable[str]) -> None:
        self._warnings = (*self._warnings, *warnings)
