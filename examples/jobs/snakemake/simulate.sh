# Stands in for a licensed program.
sleep 1
echo "simulated $1 under seat $QUARTERMASTER_SEAT"
