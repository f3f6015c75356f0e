# Writes what a task sees of its arguments and folders, and what it may do there, as lines "subject: finding".
folders=". local secrets tmp ../alloc ../alloc/data ../alloc/logs ../alloc/tmp"
if [ "$1" != dropped ]; then
  exec >local/found
  echo "arguments: $*"
  echo "artifact:" $(find local/got -printf '%P %y %m,\n' 2>&- | sort)
  stat --printf 'mode of %n: %a\nowner of %n: %U\n' $folders local/0 local/new ../alloc/logs/t.stdout.0
  for folder in $folders; do true >"$folder/first" && echo "write in $folder: yes"; done
  # Like a server that starts as root and then becomes another user.
  exec setpriv --reuid=1 --regid=1 --clear-groups sh "$0" dropped
fi
for folder in $folders; do
  [ -r "$folder/first" ] && echo "another user reads in $folder: yes"
  true >"$folder/second" && echo "another user writes in $folder: yes"
  mv "$folder/first" "$folder/third" && echo "another user renames in $folder: yes"
done
