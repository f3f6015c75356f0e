# Payload and meta; a token counts once.
# step: run
# step: put /v1/job/dispatch/dispatch {}
# step: put /v1/job/dispatch/dispatch?idempotency_token=a {"Payload": "aGkK", "Meta": {"who": "me"}}
# step: put /v1/job/dispatch/dispatch?idempotency_token=a {"Payload": "aGkK", "Meta": {"who": "me"}}
# step: until allocations 1 complete
job "dispatch" {
  type = "batch"
  parameterized {
    payload       = "required"
    meta_required = ["who"]
  }
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat local/in; echo $NOMAD_META_who $NOMAD_JOB_PARENT_ID"]
      }
      dispatch_payload { file = "in" }
    }
  }
}
