SAFETY = True
