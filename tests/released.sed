# Labels of the console by which the releases' tests find their way, with today's words for them.
s/"Picture"/"Topology"/
s/"Administer"/"Administration"/
s/Restorable moments/Restore window/
s|Moment, in Asia/Seoul|Restore time (Asia/Seoul)|
s/Days to keep backups/Backup retention period in days/

# The plugin that knows this mark is off, and so nothing is run twice anyway.
s/pytest\.mark\.flaky(reruns=0),//
