# The task of every sequence: task.sh BEHAVIOUR TEXT. It writes what it sees into files beside this script.
# BEHAVIOUR is an exit code, "wait" (with a worker), or "daemon" (with a worker in another session).
own="${0%/*}/$NOMAD_ALLOC_ID.$NOMAD_TASK_NAME"
cat /proc/$$/environ >"$own.env"
export SEQUENCES="${0%/*}"
say() { printf '%s\n' "$*" >>"$own"; }
[ -e "$NOMAD_TASK_DIR/file" ] && read -r file <"$NOMAD_TASK_DIR/file"
# Nomad does not notice the end of a task while a worker has its output open.
case $1 in
  wait) sleep 3600 >/dev/null 2>&1 & ;;
  daemon) setsid sleep 3600 >/dev/null 2>&1 & ;;
  *) say "started: $2; $file"; exit "$1" ;;
esac
worker=$!
echo $worker >>"$own.workers"
for name in HUP USR1; do trap "say $name" $name; done
for name in INT TERM QUIT USR2; do trap "say $name; exit 0" $name; done
say "started: $2; $file"
while kill -0 $worker; do wait $worker; done
exit 9
