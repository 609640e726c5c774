"""What several groups of stage 5 share. It imports none of them."""
